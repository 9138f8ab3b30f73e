# SPDX-License-Identifier: Apache-2.0
# chxad, and what it needs beyond the client library. Included by the top file, not a folder of its own: the tests use these
# targets, too.
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(SQLITE REQUIRED IMPORTED_TARGET sqlite3)
pkg_check_modules(CRYPTO REQUIRED IMPORTED_TARGET libcrypto)
pkg_check_modules(SSL REQUIRED IMPORTED_TARGET libssl)
pkg_check_modules(CODECS REQUIRED IMPORTED_TARGET zlib libzstd liblz4 libbrotlidec)
find_path(ZOOKEEPER_INCLUDE zookeeper/zookeeper.h REQUIRED)
# On Debian, the first name is missing while libzookeeper-mt-dev is installed.
find_library(ZOOKEEPER_ST_LIBRARY NAMES zookeeper_st libzookeeper_st.so.2 REQUIRED)

# llhttp: a shared library where the distribution has one (libllhttp-dev), else its C sources (Debian 12's node-llhttp).
add_library(chxa_llhttp INTERFACE)
pkg_check_modules(LLHTTP QUIET IMPORTED_TARGET libllhttp)
if(LLHTTP_FOUND)
  target_link_libraries(chxa_llhttp INTERFACE PkgConfig::LLHTTP)
else()
  find_path(LLHTTP_INCLUDE llhttp.h PATHS /usr/share/include/llhttp REQUIRED)
  find_path(LLHTTP_SOURCES llhttp.c PATHS /usr/share/llhttp REQUIRED)
  add_library(llhttp_sources STATIC ${LLHTTP_SOURCES}/api.c ${LLHTTP_SOURCES}/http.c
    ${LLHTTP_SOURCES}/llhttp.c)
  target_include_directories(llhttp_sources SYSTEM PUBLIC ${LLHTTP_INCLUDE})
  target_link_libraries(chxa_llhttp INTERFACE llhttp_sources)
endif()

function(chxa_layer name folder)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${folder}/*.c)
  list(FILTER sources EXCLUDE REGEX "/main\\.c$")
  add_library(${name} STATIC ${sources})
  target_link_libraries(${name} PRIVATE chxa_flags PUBLIC ${ARGN})
  # Only the sources with fault points differ from a release's, so a compiler cache has all the others.
  if(CHXA_FAULTS)
    foreach(source ${sources})
      file(STRINGS ${source} has_faults REGEX "CHXA_FAULTS|(^|[^a-z])fault_[a-z_]+\\(" LIMIT_COUNT 1)
      if(has_faults)
        set_property(SOURCE ${source} APPEND PROPERTY COMPILE_DEFINITIONS CHXA_FAULTS=1)
      endif()
    endforeach()
  endif()
endfunction()

chxa_layer(chxa_proto proto PkgConfig::JANSSON)
chxa_layer(chxa_base server/base chxa_proto PkgConfig::JANSSON PkgConfig::CRYPTO PkgConfig::UV Threads::Threads)
chxa_layer(chxa_record server/record chxa_base)
chxa_layer(chxa_core server/core chxa_proto)
chxa_layer(chxa_store server/store chxa_record chxa_core PkgConfig::SQLITE PkgConfig::UV
  ${ZOOKEEPER_ST_LIBRARY})
chxa_layer(chxa_sql server/sql chxa_record)
chxa_layer(chxa_format server/format chxa_base PkgConfig::CODECS)
chxa_layer(chxa_staging server/staging chxa_record chxa_sql chxa_format)
chxa_layer(chxa_ch server/ch chxa_core chxa_staging PkgConfig::CURL PkgConfig::UV)
chxa_layer(chxa_tables server/tables chxa_ch)
chxa_layer(chxa_callers server/callers chxa_tables)
chxa_layer(chxa_scratch server/scratch chxa_tables)
chxa_layer(chxa_op server/op chxa_store chxa_scratch chxa_callers)
chxa_layer(chxa_page server/page chxa_op)
chxa_layer(chxa_http server/http chxa_base chxa_llhttp PkgConfig::SSL)
chxa_layer(chxa_native server/native chxa_op chxa_http)
chxa_layer(chxa_api server/api chxa_page chxa_http)

# The page's style, as the array page_style.
set(style server/page/page.css)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${style})
file(READ ${style} bytes HEX)
string(REGEX REPLACE "(..)" "0x\\1," bytes "${bytes}")
file(CONFIGURE OUTPUT page_style.c CONTENT "extern const char page_style[];\nconst char page_style[] = {${bytes} 0};\n")
target_sources(chxa_page PRIVATE ${CMAKE_BINARY_DIR}/page_style.c)

add_executable(chxad server/main.c)
target_link_libraries(chxad PRIVATE chxa_flags chxa_api chxa_native)
include(GNUInstallDirs)
install(TARGETS chxad RUNTIME DESTINATION ${CMAKE_INSTALL_SBINDIR} COMPONENT server)
install(FILES deploy/man/chxad.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8 COMPONENT server)
install(FILES deploy/man/chxad.conf.5 DESTINATION ${CMAKE_INSTALL_MANDIR}/man5 COMPONENT server)
# The unit names the configuration's place.
file(READ deploy/chxad.service unit)
string(REPLACE /etc/chxa ${CMAKE_INSTALL_FULL_SYSCONFDIR}/chxa unit "${unit}")
file(CONFIGURE OUTPUT chxad.service CONTENT "${unit}" @ONLY)
install(FILES ${CMAKE_BINARY_DIR}/chxad.service DESTINATION lib/systemd/system COMPONENT server)
# An edited configuration stays.
install(CODE "
  set(folder \"${CMAKE_INSTALL_SYSCONFDIR}/chxa\")
  if(NOT IS_ABSOLUTE \"\${folder}\")
    set(folder \"\${CMAKE_INSTALL_PREFIX}/\${folder}\")
  endif()
  if(NOT EXISTS \"\$ENV{DESTDIR}\${folder}/chxad.conf\")
    file(INSTALL \"${CMAKE_SOURCE_DIR}/deploy/chxad.conf\" DESTINATION \"\${folder}\")
  endif()" COMPONENT server)
