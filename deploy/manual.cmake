# SPDX-License-Identifier: Apache-2.0
# Installs the manual, which messages refer to, and the examples that it links to. Each file keeps its path in the repository,
# so that the links work.
include(GNUInstallDirs)
file(GLOB manual RELATIVE ${PROJECT_SOURCE_DIR} CONFIGURE_DEPENDS
  README.md CHANGELOG.md LICENSE .github/*.md server/README.md tests/README.md proto/*.md proto/*.yaml proto/*.def
  client/*.md client/*/README.md client/java/*/README.md client/java/examples/*/README.md client/include/chxa/*.h client/examples/*.*
  deploy/docs/*.* deploy/docs/measured/* deploy/*.conf deploy/*.json deploy/*.yml
  deploy/container/*.xml deploy/container/*.yaml deploy/container/*/*.yaml)
foreach(file ${manual})
  get_filename_component(folder ${file} DIRECTORY)
  install(FILES ${file} DESTINATION ${CMAKE_INSTALL_DOCDIR}/${folder} COMPONENT tool)
endforeach()
if(CHXA_PORTABLE) # deploy/release gathers them
  install(DIRECTORY ${PROJECT_BINARY_DIR}/licenses DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT tool)
endif()
