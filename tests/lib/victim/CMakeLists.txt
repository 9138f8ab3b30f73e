# SPDX-License-Identifier: Apache-2.0
# The example file_sink, with a call at every basic block that can end the process there (kill_at.c).
#   victim_file_sink      of the example and of the sink interface: few enough to visit them all
#   victim_all_file_sink  of the whole library, too
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
set(traced -O0 -fsanitize-coverage=trace-pc)
set(client ${CMAKE_SOURCE_DIR}/client)

add_library(victim_kill_at OBJECT kill_at.c)
target_link_libraries(victim_kill_at PRIVATE chxa_flags)
file(GLOB all_sources CONFIGURE_DEPENDS ${client}/src/*.c)
foreach(name causes errors json_exact socket system_cas text)
  list(APPEND all_sources ${CMAKE_SOURCE_DIR}/proto/${name}.c)
endforeach()
foreach(kind near all)
  add_library(victim_${kind} OBJECT)
  target_compile_options(victim_${kind} PRIVATE ${traced})
endforeach()
target_sources(victim_near PRIVATE ${client}/src/sink.c)
target_sources(victim_all PRIVATE ${all_sources})

foreach(kind near all)
  set(victim victim_all_file_sink)
  if(kind STREQUAL "near")
    set(victim victim_file_sink)
  endif()
  add_executable(${victim} ${client}/examples/file_sink.c $<TARGET_OBJECTS:victim_kill_at>
    $<TARGET_OBJECTS:victim_${kind}>)
  target_include_directories(${victim} PRIVATE ${client}/include)
  target_compile_options(${victim} PRIVATE ${traced})
  if(kind STREQUAL "near")
    target_link_libraries(${victim} PRIVATE chxa_static) # for what is not traced
  endif()
  target_link_libraries(${victim} PRIVATE PkgConfig::CURL PkgConfig::JANSSON Threads::Threads)
endforeach()

add_executable(client_drive client_drive.c)
target_link_libraries(client_drive PRIVATE chxa_flags chxa_static PkgConfig::CURL PkgConfig::JANSSON Threads::Threads)
