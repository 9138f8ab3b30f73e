# SPDX-License-Identifier: Apache-2.0
# The Debian packages chxad, chxa, libchxa1 and libchxa-dev, one for each component of the installation. deploy/debian/build
# makes them for this system. deploy/release makes the first two, for any system.
set(CPACK_GENERATOR DEB)
set(CPACK_SET_DESTDIR ON) # the configuration goes to /etc, outside the prefix
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_ALL tool library development)
if(CHXA_SERVER)
  list(APPEND CPACK_COMPONENTS_ALL server)
endif()
set(CPACK_STRIP_FILES ON)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
  OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_SOURCE_DIR}/deploy/debian/stage.cmake)
set(CPACK_POST_BUILD_SCRIPTS ${CMAKE_SOURCE_DIR}/deploy/debian/ldconfig.cmake)
set(CPACK_PACKAGE_VENDOR chxa)
set(CPACK_PACKAGE_CONTACT "chxa developers <developers@chxa.invalid>")
set(CPACK_PACKAGE_VERSION ${PROJECT_VERSION})
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_ENABLE_COMPONENT_DEPENDS ON)

set(CPACK_DEBIAN_SERVER_PACKAGE_NAME chxad)
set(CPACK_DEBIAN_SERVER_PACKAGE_SECTION database)
set(CPACK_COMPONENT_SERVER_DESCRIPTION "transactions for ClickHouse, the server
chxad runs beside an unchanged ClickHouse server and gives it transactions
with two-phase commit: it stages the rows of INSERTs where no query sees
them, and attaches them to their tables on commit.")
# The tool tells an operator, and the removal of this package, what is staged.
set(CPACK_COMPONENT_SERVER_DEPENDS tool)
set(CPACK_DEBIAN_SERVER_PACKAGE_SUGGESTS clickhouse-server)
foreach(file conffiles postinst prerm postrm)
  list(APPEND CPACK_DEBIAN_SERVER_PACKAGE_CONTROL_EXTRA ${CMAKE_SOURCE_DIR}/deploy/debian/chxad/${file})
endforeach()

set(CPACK_DEBIAN_TOOL_PACKAGE_NAME chxa)
set(CPACK_DEBIAN_TOOL_PACKAGE_SECTION database)
set(CPACK_COMPONENT_TOOL_DESCRIPTION "transactions for ClickHouse, the command
The command chxa lists the transactions of chxad, ends those that their
clients left in doubt, and loads files in one transaction.")

set(CPACK_DEBIAN_LIBRARY_PACKAGE_NAME libchxa${CHXA_SOVERSION})
set(CPACK_DEBIAN_LIBRARY_PACKAGE_SECTION libs)
set(CPACK_COMPONENT_LIBRARY_DESCRIPTION "transactions for ClickHouse, the client library
libchxa writes into ClickHouse in transactions of chxad. It has an
exactly-once sink, streaming writes, and X/Open XA.")

set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME libchxa-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SECTION libdevel)
set(CPACK_COMPONENT_DEVELOPMENT_DESCRIPTION "transactions for ClickHouse, development files
Headers, the static library, and the files for pkg-config and CMake of
libchxa.")
set(CPACK_COMPONENT_DEVELOPMENT_DEPENDS library)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS
  "libcurl4-openssl-dev | libcurl4-gnutls-dev | libcurl4-nss-dev, libjansson-dev")

if(CHXA_PORTABLE)
  set(CPACK_CHXA_PORTABLE ON) # for stage.cmake
  set(CPACK_COMPONENTS_ALL tool server)
  set(CPACK_STRIP_FILES OFF) # the linker has done it
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS OFF)
  set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS OFF)
  set(CPACK_DEBIAN_PACKAGE_DEPENDS "libc6 (>= ${CHXA_GLIBC})")
  set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
endif()
include(CPack)
