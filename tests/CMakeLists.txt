# SPDX-License-Identifier: Apache-2.0
# tests/unit/<layer>/test_<thing>.c: one program each, no server needed, registered with ctest.
# tests/contract/<layer>/test_<thing>.c: the same, against real servers whose addresses come from the environment
# (tests/run sets it); built here, run by tests/run.

# The limits end a program that hangs. They are wide, for a busy machine or a sanitizer makes it many times slower.
set(test_seconds 900)

# There are over a hundred programs here, and gold links each in a third of the time.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=gold has_gold)
if(has_gold AND NOT CHXA_ASAN AND NOT CHXA_UBSAN AND NOT CHXA_TSAN AND NOT CHXA_FUZZ)
  add_link_options(-fuse-ld=gold)
endif()

# tests/fuzz/fuzz_<thing>.c: each replays its corpus, tests/fuzz/corpus/<thing>; with CHXA_FUZZ it is libFuzzer's and looks for
# more (tests/run fuzz).
file(GLOB fuzz_targets CONFIGURE_DEPENDS fuzz/fuzz_*.c)
foreach(source ${fuzz_targets})
  get_filename_component(target ${source} NAME_WE)
  string(REPLACE fuzz_ "" thing ${target})
  add_executable(${target} ${source})
  target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR}/tests)
  if(thing MATCHES "^client_")
    target_link_libraries(${target} PRIVATE chxa_static PkgConfig::CURL PkgConfig::JANSSON)
  elseif(thing MATCHES "^load_")
    target_link_libraries(${target} PRIVATE chxa_tool_files)
  else()
    target_link_libraries(${target} PRIVATE chxa_api chxa_native)
  endif()
  if(CHXA_FUZZ)
    target_link_options(${target} PRIVATE -fsanitize=fuzzer)
  else()
    target_sources(${target} PRIVATE fuzz/replay.c)
    target_link_libraries(${target} PRIVATE PkgConfig::CHECK)
    add_test(NAME ${target} COMMAND ${target} ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${thing})
    set_tests_properties(${target} PROPERTIES TIMEOUT ${test_seconds} ENVIRONMENT CK_TIMEOUT_MULTIPLIER=10)
  endif()
endforeach()
if(CHXA_FUZZ)
  return()
endif()

add_library(idle_clock OBJECT lib/clock/idle_clock.c)
target_include_directories(idle_clock PRIVATE ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(idle_clock PRIVATE chxa_flags PUBLIC Threads::Threads)

function(chxa_test source)
  get_filename_component(name ${source} NAME_WE)
  get_filename_component(folder ${source} DIRECTORY)
  get_filename_component(layer ${folder} NAME)
  get_filename_component(kind_folder ${folder} DIRECTORY)
  get_filename_component(kind ${kind_folder} NAME)
  set(target ${kind}_${layer}_${name})
  add_executable(${target} ${source})
  target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR}/tests)
  target_compile_options(${target} PRIVATE -O0) # compiles several times faster; the code under test stays optimized
  # Only where it is wanted: a path in every compilation would keep checkouts from sharing a compiler cache.
  file(STRINGS ${source} names_the_tree REGEX CHXA_SOURCE_DIR LIMIT_COUNT 1)
  if(names_the_tree)
    target_compile_definitions(${target} PRIVATE CHXA_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
  endif()
  if(layer STREQUAL "client") # the library brings its own error list
    target_link_libraries(${target} PRIVATE chxa_static PkgConfig::CURL PkgConfig::JANSSON PkgConfig::CHECK)
  else()
    target_link_libraries(${target} PRIVATE chxa_api chxa_native PkgConfig::CHECK)
  endif()
  target_link_libraries(${target} PRIVATE idle_clock)
  if(kind STREQUAL "unit")
    target_compile_definitions(${target} PRIVATE CHXA_UNIT_TEST)
    add_test(NAME ${target} COMMAND ${target})
    set_tests_properties(${target} PROPERTIES TIMEOUT ${test_seconds} ENVIRONMENT "CK_DEFAULT_TIMEOUT=60;CK_TIMEOUT_MULTIPLIER=10")
  endif()
endfunction()

file(GLOB unit_tests CONFIGURE_DEPENDS unit/*/test_*.c contract/*/test_*.c)
foreach(source ${unit_tests})
  chxa_test(${source})
endforeach()

# tests/lib/<tool>.c: small programs that the tests run (a launcher for ClickHouse 26.7, a TCP proxy that cuts …).
file(GLOB tools CONFIGURE_DEPENDS lib/*.c)
foreach(source ${tools})
  get_filename_component(name ${source} NAME_WE)
  add_executable(${name} ${source})
  target_link_libraries(${name} PRIVATE PkgConfig::UV Threads::Threads ${CMAKE_DL_LIBS})
endforeach()

add_library(chdb_replica MODULE lib/chdb_launcher.c)
set_target_properties(chdb_replica PROPERTIES PREFIX "")

# tests/lib/preload/<thing>.c: what tests put between a program and its kernel.
file(GLOB preloads CONFIGURE_DEPENDS lib/preload/*.c)
foreach(source ${preloads})
  get_filename_component(name ${source} NAME_WE)
  add_library(${name} MODULE ${source})
  target_link_libraries(${name} PRIVATE chxa_flags)
  set_target_properties(${name} PROPERTIES PREFIX "")
  # It is also loaded into ClickHouse, which has no sanitizer.
  target_compile_options(${name} PRIVATE -fno-sanitize=all)
  target_link_options(${name} PRIVATE -fno-sanitize=all)
endforeach()

# A release has no fault points. Where they are compiled in, the test must find them.
add_test(NAME release_has_no_faults COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lib/no_faults $<TARGET_FILE:chxad>)
set_tests_properties(release_has_no_faults PROPERTIES WILL_FAIL $<BOOL:${CHXA_FAULTS}>)

# A stranger's programs against the installed library.
if(NOT CHXA_ASAN AND NOT CHXA_UBSAN AND NOT CHXA_TSAN)
  add_test(NAME client_installed COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/contract/client/install/check ${CMAKE_BINARY_DIR})
  add_test(NAME client_only COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/contract/client/install/client_only)
  add_test(NAME client_embedded COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/contract/client/install/embedded)
  set_tests_properties(client_installed client_only client_embedded PROPERTIES TIMEOUT ${test_seconds})
endif()

# The benchmark's load generator; tests/bench/run drives it.
add_executable(bench_load bench/load.c bench/load_direct.c bench/load_chxa.c)
target_link_libraries(bench_load PRIVATE chxa_flags chxa_static PkgConfig::CURL Threads::Threads)

# What the stores give by themselves.
find_library(ZOOKEEPER_MT_LIBRARY zookeeper_mt)
if(ZOOKEEPER_MT_LIBRARY)
  add_executable(raw_store bench/raw_store.c)
  target_link_libraries(raw_store PRIVATE chxa_flags PkgConfig::SQLITE ${ZOOKEEPER_MT_LIBRARY} Threads::Threads)
endif()

# The pure files of the operator's command.
file(GLOB tool_tests CONFIGURE_DEPENDS unit/tool/test_*.c)
foreach(source ${tool_tests})
  get_filename_component(name ${source} NAME_WE)
  target_link_libraries(unit_tool_${name} PRIVATE chxa_tool_files)
endforeach()

# A transaction manager over the XA switch, driven by tests/e2e/client/test_xa.py; against the shared library, as others will be.
add_executable(xa_tm lib/client/xa_tm.c)
target_link_libraries(xa_tm PRIVATE chxa_flags chxa_shared Threads::Threads)

add_subdirectory(lib/victim)

# The target "programs": what the tests in Python run. It spares them the linking of a hundred tests in C.
add_custom_target(programs)
foreach(folder ${CMAKE_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/client . lib/victim)
  get_directory_property(targets DIRECTORY ${folder} BUILDSYSTEM_TARGETS)
  list(FILTER targets EXCLUDE REGEX "^(unit_|contract_|fuzz_|programs$)")
  add_dependencies(programs ${targets})
endforeach()
