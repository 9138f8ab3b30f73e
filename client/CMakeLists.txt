# SPDX-License-Identifier: Apache-2.0
# libchxa, shared and static, from client/src and what the server needs as well; the tool `chxa` from client/tool; a program
# for each of client/examples/*.c. Beneath the library there are libcurl and jansson only.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

file(GLOB client_sources CONFIGURE_DEPENDS src/*.c)
foreach(name causes errors json_exact socket system_cas text)
  list(APPEND client_sources ${PROJECT_SOURCE_DIR}/proto/${name}.c)
endforeach()
add_library(chxa_objects OBJECT ${client_sources})
set_target_properties(chxa_objects PROPERTIES POSITION_INDEPENDENT_CODE ON C_VISIBILITY_PRESET hidden)
set_source_files_properties(${PROJECT_SOURCE_DIR}/proto/errors.c PROPERTIES COMPILE_OPTIONS -fvisibility=default) # chxa.map chooses
target_link_libraries(chxa_objects PRIVATE chxa_flags PkgConfig::CURL PkgConfig::JANSSON Threads::Threads)

add_library(chxa_shared SHARED $<TARGET_OBJECTS:chxa_objects>)
add_library(chxa_static STATIC $<TARGET_OBJECTS:chxa_objects>)
set(map ${CMAKE_CURRENT_SOURCE_DIR}/chxa.map)
set_target_properties(chxa_shared PROPERTIES OUTPUT_NAME chxa EXPORT_NAME chxa VERSION ${CHXA_SOVERSION}.${PROJECT_VERSION}
  SOVERSION ${CHXA_SOVERSION} LINK_DEPENDS ${map} LINKER_LANGUAGE C)
set_target_properties(chxa_static PROPERTIES OUTPUT_NAME chxa EXPORT_NAME chxa_static LINKER_LANGUAGE C)
target_link_options(chxa_shared PRIVATE -Wl,--version-script=${map})
if(NOT CHXA_ASAN AND NOT CHXA_TSAN AND NOT CHXA_UBSAN)
  target_link_options(chxa_shared PRIVATE -Wl,-z,defs)
endif()
foreach(library chxa_shared chxa_static)
  target_include_directories(${library} PUBLIC
    $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
  target_link_libraries(${library} PRIVATE PkgConfig::CURL PkgConfig::JANSSON Threads::Threads)
endforeach()
add_library(chxa::chxa ALIAS chxa_shared)
add_library(chxa::chxa_static ALIAS chxa_static)

# The tool carries the library in itself, so that it runs wherever it is copied to. Its files but main.c are a library of
# their own, for the tests of the pure ones.
file(GLOB_RECURSE tool_sources CONFIGURE_DEPENDS tool/*.c)
list(FILTER tool_sources EXCLUDE REGEX "/main\\.c$")
foreach(name advice advice_copies advice_list advice_offers advice_shards grants human)
  list(APPEND tool_sources ${PROJECT_SOURCE_DIR}/proto/${name}.c)
endforeach()
add_library(chxa_tool_files STATIC ${tool_sources})
target_link_libraries(chxa_tool_files PRIVATE chxa_flags PUBLIC chxa_static PkgConfig::JANSSON)
# chxa load decompresses what it finds a library for. A build with the server has all four.
foreach(library zlib libzstd liblz4 libbrotlidec)
  string(TOUPPER ${library} name)
  pkg_check_modules(${name} IMPORTED_TARGET ${library})
  if(${name}_FOUND)
    target_link_libraries(chxa_tool_files PRIVATE PkgConfig::${name})
    set_property(SOURCE tool/load/input/load_unpack.c tool/load/parquet/load_codec.c APPEND PROPERTY COMPILE_DEFINITIONS CHXA_HAS_${name})
  endif()
endforeach()
add_executable(chxa_tool tool/main.c)
set_target_properties(chxa_tool PROPERTIES OUTPUT_NAME chxa RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
target_link_libraries(chxa_tool PRIVATE chxa_flags chxa_tool_files)
if(CHXA_IS_TOP)
  install(TARGETS chxa_tool RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT tool)
  set(deploy ${PROJECT_SOURCE_DIR}/deploy)
  install(FILES ${deploy}/man/chxa.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT tool)
  install(FILES ${deploy}/completion/chxa.bash RENAME chxa
    DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions COMPONENT tool)
  install(FILES ${deploy}/completion/_chxa DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions COMPONENT tool)
  install(FILES ${deploy}/chxa.schema.json DESTINATION ${CMAKE_INSTALL_DATADIR}/chxa COMPONENT tool)
else()
  set_target_properties(chxa_tool chxa_tool_files PROPERTIES EXCLUDE_FROM_ALL ON)
endif()

# Examples are built as a reader would build them: against the public header and the shared library.
set(example_sources "")
if(CHXA_IS_TOP)
  file(GLOB example_sources CONFIGURE_DEPENDS examples/*.c)
endif()
foreach(source ${example_sources})
  get_filename_component(name ${source} NAME_WE)
  add_executable(example_${name} ${source})
  set_target_properties(example_${name} PROPERTIES OUTPUT_NAME ${name}
    RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/examples)
  target_link_libraries(example_${name} PRIVATE chxa_flags chxa_shared PkgConfig::JANSSON Threads::Threads)
endforeach()

# ---- installation: pkg-config and find_package(chxa) ----

install(TARGETS chxa_shared chxa_static EXPORT chxa_targets
  LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT library NAMELINK_COMPONENT development
  ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT development)
install(DIRECTORY include/chxa DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT development
  FILES_MATCHING PATTERN "*.h")
set(cmake_folder ${CMAKE_INSTALL_LIBDIR}/cmake/chxa)
install(EXPORT chxa_targets NAMESPACE chxa:: FILE chxa-targets.cmake DESTINATION ${cmake_folder}
  COMPONENT development)
configure_package_config_file(cmake/chxa-config.cmake.in ${CMAKE_CURRENT_BINARY_DIR}/chxa-config.cmake
  INSTALL_DESTINATION ${cmake_folder})
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/chxa-config-version.cmake
  COMPATIBILITY SameMajorVersion)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/chxa-config.cmake
  ${CMAKE_CURRENT_BINARY_DIR}/chxa-config-version.cmake DESTINATION ${cmake_folder}
  COMPONENT development)
# Relative, so that the installed tree may be moved.
file(RELATIVE_PATH CHXA_PC_INCLUDE ${CMAKE_INSTALL_FULL_LIBDIR}/pkgconfig ${CMAKE_INSTALL_FULL_INCLUDEDIR})
configure_file(chxa.pc.in ${CMAKE_CURRENT_BINARY_DIR}/chxa.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/chxa.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig
  COMPONENT development)
