# SPDX-License-Identifier: Apache-2.0
# Programs of users of earlier releases, against today's shared library. tests/e2e/releases/test_old_programs.py runs them.
#   binary_7a0c8d8   built with that revision's header
#   source_7a0c8d8   the same source, built with today's
#   source_8f42924   built with today's
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
add_executable(binary_7a0c8d8 program_7a0c8d8.c)
add_executable(source_7a0c8d8 program_7a0c8d8.c)
add_executable(source_8f42924 program_8f42924.c)
target_include_directories(binary_7a0c8d8 BEFORE PRIVATE 7a0c8d8)
foreach(program binary_7a0c8d8 source_7a0c8d8 source_8f42924)
  target_link_libraries(${program} PRIVATE chxa_flags chxa_shared)
endforeach()
