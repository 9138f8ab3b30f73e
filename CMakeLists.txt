# SPDX-License-Identifier: Apache-2.0
# One library per layer (see server/server.cmake), so that a wrong include or a
# dependency that points upwards fails to link; tests mirror the tree.
set(chxa_way_out "On Debian 12 and 13, run this, and use a new build folder:\n  tests/lib/install build && . tests/lib/toolchain.sh")
if(CMAKE_VERSION VERSION_LESS 4.4)
  message(FATAL_ERROR "chxa needs CMake 4.4 or newer, but this is ${CMAKE_VERSION}.\n" ${chxa_way_out})
endif()
cmake_minimum_required(VERSION 4.4)
project(chxa VERSION 0.10.0 LANGUAGES C)
if((CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 16) OR
   (CMAKE_C_COMPILER_ID STREQUAL "Clang" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 22))
  message(FATAL_ERROR "chxa needs GCC 16, Clang 22 or newer, but ${CMAKE_C_COMPILER} has version "
    "${CMAKE_C_COMPILER_VERSION}. Name another compiler in CC.\n" ${chxa_way_out})
endif()

# Within another project, the default is libchxa alone, and the build type is that project's.
string(COMPARE EQUAL "${CMAKE_SOURCE_DIR}" "${PROJECT_SOURCE_DIR}" CHXA_IS_TOP)

option(CHXA_WERROR "Warnings are errors (CI)" OFF)
option(CHXA_ASAN "AddressSanitizer and LeakSanitizer" OFF)
option(CHXA_UBSAN "UndefinedBehaviorSanitizer" OFF)
option(CHXA_TSAN "ThreadSanitizer" OFF)
option(CHXA_FUZZ "Fuzz targets for libFuzzer instead of the other tests (clang)" OFF)
option(CHXA_FAULTS "Compile fault points in (tests only, never a release)" OFF)
option(CHXA_SERVER "Build chxad; OFF: the client library and the tool chxa only, which need none of its packages" ${CHXA_IS_TOP})
include(CMakeDependentOption)
cmake_dependent_option(CHXA_TESTS "Build the tests" ON "CHXA_SERVER;CHXA_IS_TOP" OFF) # they want both sides

if(CHXA_IS_TOP AND NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
set(CMAKE_C_STANDARD 23) # the public headers stay C11
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
if(CHXA_IS_TOP)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
endif()

add_compile_definitions(_GNU_SOURCE)
# Asserts stay on in every build type.
foreach(type RELEASE RELWITHDEBINFO MINSIZEREL)
  string(REPLACE "-DNDEBUG" "" CMAKE_C_FLAGS_${type} "${CMAKE_C_FLAGS_${type}}")
endforeach()

add_library(chxa_flags INTERFACE)
target_compile_options(chxa_flags INTERFACE -Wall -Wextra -Wpedantic -Wshadow -Wconversion
  -Wstrict-prototypes -Wmissing-prototypes -Wvla -fno-common -fstack-protector-strong)
if(CHXA_WERROR)
  target_compile_options(chxa_flags INTERFACE -Werror)
endif()
foreach(pair "CHXA_ASAN;address" "CHXA_UBSAN;undefined" "CHXA_TSAN;thread")
  list(GET pair 0 option)
  list(GET pair 1 sanitizer)
  if(${option})
    add_compile_options(-fsanitize=${sanitizer} -fno-omit-frame-pointer)
    add_link_options(-fsanitize=${sanitizer})
  endif()
endforeach()
if(CHXA_UBSAN)
  add_compile_options(-fno-sanitize-recover=all)
endif()
if(CHXA_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()
if(CHXA_PORTABLE) # set by deploy/portable/toolchain.cmake
  add_compile_definitions(CHXA_PORTABLE)
endif()
set(CHXA_SOVERSION 1) # of libchxa; raise it when a program that was built earlier cannot run with it
add_compile_definitions(CHXA_VERSION="${PROJECT_VERSION}")
include_directories(${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/server)

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)

function(chxa_require program library found oldest)
  if(found VERSION_LESS oldest)
    message(FATAL_ERROR "${program} needs ${library} ${oldest} or newer, but this machine has ${found}.\n"
      "The programs of a release need only glibc: see deploy/docs/systems.md.")
  endif()
endfunction()
chxa_require(libchxa Jansson "${JANSSON_VERSION}" 2.13)

if(CHXA_SERVER)
  include(server/server.cmake)
endif()
add_subdirectory(client)
if(CHXA_IS_TOP)
  include(deploy/manual.cmake)
  include(deploy/debian/packages.cmake)
endif()

if(CHXA_TESTS)
  enable_testing()
  pkg_check_modules(CHECK REQUIRED IMPORTED_TARGET check)
  add_subdirectory(tests)
endif()
