# SPDX-License-Identifier: Apache-2.0
# Run by CPack between installation and packing: what Debian asks of a package, and `cmake --install` need not do.
set(here ${CMAKE_CURRENT_LIST_DIR})
string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC)

function(compress)
  execute_process(COMMAND gzip -9nf ${ARGN} COMMAND_ERROR_IS_FATAL ANY)
endfunction()

foreach(component ${CPACK_COMPONENTS_ALL})
  set(folder ${CPACK_TEMPORARY_DIRECTORY}/${component})
  string(TOUPPER ${component} component)
  set(documents ${folder}/usr/share/doc/${CPACK_DEBIAN_${component}_PACKAGE_NAME})
  configure_file(${here}/copyright ${documents}/copyright COPYONLY)
  if(CPACK_CHXA_PORTABLE)
    file(READ ${here}/copyright text)
    string(REPLACE "Upstream-Name: chxa\n" "Upstream-Name: chxa
Comment: The programs contain other libraries. Their licences and versions are
 in /usr/share/doc/chxa/licenses.\n" text "${text}")
    file(WRITE ${documents}/copyright "${text}")
    file(WRITE ${folder}/usr/share/lintian/overrides/${CPACK_DEBIAN_${component}_PACKAGE_NAME}
      "# So that one package fits every distribution.\nembedded-library\n")
  endif()
  configure_file(${here}/../../CHANGELOG.md ${documents}/NEWS COPYONLY)
  configure_file(${here}/changelog.in ${documents}/changelog @ONLY)
  file(GLOB pages ${folder}/usr/share/man/man*/*)
  compress(${documents}/NEWS ${documents}/changelog ${pages})
  if(EXISTS ${folder}/usr/share/zsh)
    file(RENAME ${folder}/usr/share/zsh/site-functions ${folder}/usr/share/zsh/vendor-completions)
  endif()
  file(GLOB archives ${folder}/usr/lib/*/*.a)
  if(archives)
    execute_process(COMMAND strip --strip-debug --remove-section=.comment ${archives} COMMAND_ERROR_IS_FATAL ANY)
  endif()
endforeach()
