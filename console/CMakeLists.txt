# The web console (docs/operate/console.md). esbuild bundles src/ with the system's libraries, and the result is
# compiled in. npm is needed only to check and test it (tests/console).
find_program(QUORATE_ESBUILD esbuild REQUIRED)
find_path(QUORATE_NODE_MODULES react-dom/package.json PATHS /usr/share/nodejs NO_CMAKE_FIND_ROOT_PATH REQUIRED)
find_file(QUORATE_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js REQUIRED)

file(GLOB_RECURSE page_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/src/*)
set(bundle ${CMAKE_CURRENT_BINARY_DIR}/main.js ${CMAKE_CURRENT_BINARY_DIR}/main.css)
add_custom_command(OUTPUT ${bundle}
  COMMAND ${CMAKE_COMMAND} -E env NODE_PATH=${QUORATE_NODE_MODULES}
    ${QUORATE_ESBUILD} src/main.tsx --bundle --minify --target=es2022 --log-level=warning --legal-comments=eof
    --define:process.env.NODE_ENV="production" --alias:chart.js/auto=${QUORATE_CHART_JS}
    --outdir=${CMAKE_CURRENT_BINARY_DIR}
  DEPENDS ${page_sources} tsconfig.json ${QUORATE_CHART_JS} WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} VERBATIM)

set(files ${bundle} ${CMAKE_CURRENT_SOURCE_DIR}/src/index.html ${CMAKE_CURRENT_SOURCE_DIR}/src/icon.svg)
list(JOIN files "," joined)
set(embedded ${CMAKE_CURRENT_BINARY_DIR}/embedded.cc)
add_custom_command(OUTPUT ${embedded}
  COMMAND ${CMAKE_COMMAND} -D OUTPUT=${embedded} -D FILES=${joined} -P ${CMAKE_CURRENT_SOURCE_DIR}/embed/embed.cmake
  DEPENDS ${files} embed/embed.cmake VERBATIM)
set_property(SOURCE ${embedded} PROPERTY COMPILE_OPTIONS -Wno-overlength-strings)

add_library(quorate_console STATIC embed/files.cc embed/route.cc ${embedded})
target_include_directories(quorate_console PUBLIC ${PROJECT_SOURCE_DIR})
target_link_libraries(quorate_console PUBLIC quorate_core)

# The licences of the code that is compiled in. tools/bench/ installs that of Chart.js.
foreach(package node-react node-d3-hierarchy node-diff)
  install(FILES /usr/share/doc/${package}/copyright DESTINATION share/doc/quorate/licenses RENAME ${package} OPTIONAL)
endforeach()
