# Plugins that only the tests load, each in a folder of the test's own: built by this compiler, by clang++ and with a
# debugging standard library, and several that must be refused. More refusals are made at test time by changing bytes.
set(folder ${CMAKE_BINARY_DIR}/tests/host/plugin_abi/plugins)
set(fixtures storage-fixture storage-debugstl storage-throwing storage-crashing)

quorate_add_plugin(storage-fixture NO_INSTALL OUTPUT_DIRECTORY ${folder} SOURCES fixtures/good.cc)
quorate_add_plugin(storage-debugstl NO_INSTALL OUTPUT_DIRECTORY ${folder} SOURCES fixtures/good.cc)
target_compile_definitions(storage-debugstl PRIVATE _GLIBCXX_DEBUG FIXTURE_NAME="debugstl")
quorate_add_plugin(storage-throwing NO_INSTALL OUTPUT_DIRECTORY ${folder}
  SOURCES fixtures/throwing.cc fixtures/throws.cc)

quorate_add_plugin(storage-crashing NO_INSTALL OUTPUT_DIRECTORY ${folder} SOURCES fixtures/crashing.cc)

add_library(storage-unresolved MODULE fixtures/unresolved.cc)  # without -z defs, which would refuse it at once
target_link_libraries(storage-unresolved PRIVATE quorate_sdk)
add_library(storage-library MODULE fixtures/library.cc)
foreach(name storage-unresolved storage-library)
  set_target_properties(${name} PROPERTIES PREFIX lib LIBRARY_OUTPUT_DIRECTORY ${folder})
  list(APPEND fixtures ${name})
endforeach()

# The test puts the two libraries into ../deps. Like Go's and Rust's, they have no SONAME. With RPATH, the outer one
# inherits the plugin's run path, and with RUNPATH it needs its own.
add_library(fixture-inner SHARED fixtures/library.cc)
set_target_properties(fixture-inner PROPERTIES
  NO_SONAME ON LIBRARY_OUTPUT_DIRECTORY ${folder} CXX_VISIBILITY_PRESET default)
foreach(tag rpath runpath)
  add_library(fixture-${tag} SHARED fixtures/outer_library.cc)
  target_link_libraries(fixture-${tag} PRIVATE -L${folder} -lfixture-inner)  # a path would become the needed name
  add_dependencies(fixture-${tag} fixture-inner)
  set_target_properties(fixture-${tag} PROPERTIES
    NO_SONAME ON SKIP_BUILD_RPATH ON LIBRARY_OUTPUT_DIRECTORY ${folder} CXX_VISIBILITY_PRESET default)
  quorate_add_plugin(storage-${tag} NO_INSTALL OUTPUT_DIRECTORY ${folder}
    SOURCES fixtures/origin.cc LIBRARIES -L${folder} -lfixture-${tag})
  add_dependencies(storage-${tag} fixture-${tag})
  set_target_properties(storage-${tag} PROPERTIES INSTALL_RPATH "/absent;$ORIGIN/../deps")
  list(APPEND fixtures storage-${tag})
endforeach()
target_link_options(storage-rpath PRIVATE -Wl,--disable-new-dtags)
target_link_options(storage-runpath PRIVATE -Wl,--enable-new-dtags)
target_link_options(fixture-runpath PRIVATE -Wl,--enable-new-dtags)
set_target_properties(fixture-runpath PROPERTIES BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH "$ORIGIN")

# The plugin guide's template. Whoever follows the guide in this tree has a target of the plugin's name.
quorate_add_plugin(guide-storage-map NO_INSTALL OUTPUT_DIRECTORY ${folder}
  SOURCES ${PROJECT_SOURCE_DIR}/docs/examples/storage-plugin/plugin.cc)
set_target_properties(guide-storage-map PROPERTIES OUTPUT_NAME storage-map)
list(APPEND fixtures guide-storage-map)

# By another compiler, whose sanitizers' run-time libraries would not be ours.
find_program(QUORATE_CLANGXX NAMES clang++-14 clang++)
if(QUORATE_CLANGXX AND NOT QUORATE_SANITIZE)
  set(output ${folder}/libstorage-clang.so)
  add_custom_command(OUTPUT ${output}
    COMMAND ${CMAKE_COMMAND} -E make_directory ${folder}
    COMMAND ${QUORATE_CLANGXX} -std=c++20 -O1 -fPIC -shared -fvisibility=hidden -fvisibility-inlines-hidden
      -DFIXTURE_NAME=\"clang\" -I${PROJECT_SOURCE_DIR}/core/include
      -Wl,--version-script=${PROJECT_SOURCE_DIR}/cmake/quorate_plugin.map -Wl,-z,defs
      ${CMAKE_CURRENT_SOURCE_DIR}/fixtures/good.cc -o ${output}
    DEPENDS fixtures/good.cc ${PROJECT_SOURCE_DIR}/cmake/quorate_plugin.map
      ${PROJECT_SOURCE_DIR}/core/include/quorate/plugin/abi.h ${PROJECT_SOURCE_DIR}/core/include/quorate/plugin/base.h
      ${PROJECT_SOURCE_DIR}/core/include/quorate/plugin/storage.h
    COMMENT "Building the clang++ fixture" VERBATIM)
  add_custom_target(fixture-clang DEPENDS ${output})
  list(APPEND fixtures fixture-clang)
endif()

quorate_add_tests(plugin_abi TIMEOUT 120 LIBRARIES quorate_host DEPENDS quorate_node ${fixtures})
