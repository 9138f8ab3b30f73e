# SPDX-License-Identifier: Apache-2.0
# How deploy/release builds programs that need only glibc 2.28. It sets:
#
#   CMAKE_SYSTEM_PROCESSOR   x86_64 or aarch64
#   CHXA_LIBRARIES           the folder that deploy/portable/libraries has made
#   CHXA_ZIG                 the program zig
#
# Clang compiles. Zig only links: it knows the symbols of each glibc, so a call of a newer one fails the build.
set(CHXA_PORTABLE ON)
set(CHXA_GLIBC 2.28)
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_TRY_COMPILE_PLATFORM_VARIABLES CMAKE_SYSTEM_PROCESSOR CHXA_LIBRARIES CHXA_ZIG)
set(triplet ${CMAKE_SYSTEM_PROCESSOR}-linux-gnu)

set(CMAKE_C_COMPILER clang-22)
set(CMAKE_C_COMPILER_TARGET ${triplet})
set(CMAKE_C_FLAGS_INIT "-O2 -D_FORTIFY_SOURCE=2 -fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=")
set(CMAKE_C_STANDARD_INCLUDE_DIRECTORIES ${CHXA_LIBRARIES}/usr/include ${CHXA_LIBRARIES}/usr/include/${triplet})

set(CMAKE_FIND_ROOT_PATH ${CHXA_LIBRARIES})
set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(CMAKE_LIBRARY_ARCHITECTURE ${triplet})
set(ENV{PKG_CONFIG_PATH} "")
set(ENV{PKG_CONFIG_LIBDIR} ${CHXA_LIBRARIES}/usr/lib/${triplet}/pkgconfig)
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CHXA_LIBRARIES})

set(CMAKE_C_LINK_EXECUTABLE
  "'${CHXA_ZIG}' cc -target ${triplet}.${CHXA_GLIBC} -O2 -s -pie -Wl,-z,relro,-z,now <OBJECTS> -o <TARGET> <LINK_LIBRARIES>")
# What the archives, which gcc has compiled, need in their turn.
execute_process(COMMAND ${triplet}-gcc -print-libgcc-file-name OUTPUT_VARIABLE libgcc OUTPUT_STRIP_TRAILING_WHITESPACE)
set(CMAKE_C_STANDARD_LIBRARIES "'-L${CHXA_LIBRARIES}/usr/lib/${triplet}' -lssl -lcrypto -lbrotlicommon ${libgcc}")
