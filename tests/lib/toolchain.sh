#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Chooses the compiler and the CMake that build chxa, by setting CC and PATH in the shell that sources it. It takes the
# machine's own if they are new enough, and otherwise those that `tests/lib/install build` has installed.
#
#   tests/lib/install build && . tests/lib/toolchain.sh

cmake_wheel_version=4.4.4
cmake_wheel_programs=${CHXA_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/chxa-tests}/cmake-$cmake_wheel_version/cmake/data/bin

# These two have the floors of CMakeLists.txt.
is_new_compiler() {
    # shellcheck disable=SC2086 # CC may have options
    $1 -E -xc - > /dev/null 2>&1 <<< $'#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif'
}

has_new_cmake() {
    [[ $(cmake --version 2> /dev/null) =~ version\ ([0-9]+)\.([0-9]+) ]] && ((BASH_REMATCH[1] * 100 + BASH_REMATCH[2] >= 404))
}

# Sets CC, or fails if the machine has no compiler that is new enough.
choose_compiler() {
    local compiler
    for compiler in "${CC:-cc}" gcc gcc-16 clang clang-22; do
        is_new_compiler "$compiler" && export CC=$compiler && return
    done
    return 1
}

# configure FOLDER OPTION…, in the repository's root. A folder remembers its compiler, so one with too old a compiler starts anew.
configure() {
    local remembered fresh=()
    remembered=$(sed -n 's/^CMAKE_C_COMPILER:[A-Z]*=//p' "$1/CMakeCache.txt" 2> /dev/null) || true
    [[ -z $remembered ]] || is_new_compiler "$remembered" || fresh=(--fresh)
    cmake "${fresh[@]}" -S . -B "$1" -G Ninja "${@:2}"
}

choose_compiler || true # CMake then says what it needs
has_new_cmake || export PATH=$cmake_wheel_programs:$PATH
