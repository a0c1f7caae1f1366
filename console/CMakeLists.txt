# The web console (docs/operate/console.md). esbuild bundles src/ with the system's libraries, and the result is
# compiled in. npm is needed only to check and test it (tests/tools/console).

# Without the page, the programs still link this library, which then has no files.
add_library(quorate_console STATIC EXCLUDE_FROM_ALL embed/files.cc embed/route.cc)
target_include_directories(quorate_console PUBLIC ${PROJECT_SOURCE_DIR})
target_link_libraries(quorate_console PUBLIC quorate_core)
set_property(SOURCE embed/files.cc PROPERTY COMPILE_DEFINITIONS QUORATE_WITHOUT_CONSOLE)

quorate_part(console)
find_program(QUORATE_ESBUILD esbuild)
quorate_need("the program esbuild" QUORATE_ESBUILD)
find_path(QUORATE_NODE_MODULES react-dom/package.json PATHS /usr/share/nodejs NO_CMAKE_FIND_ROOT_PATH)
foreach(module react react-dom d3-hierarchy diff)
  quorate_need("the module ${module} in QUORATE_NODE_MODULES" EXISTS "${QUORATE_NODE_MODULES}/${module}")
endforeach()
find_file(QUORATE_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js)
quorate_need("Chart.js 3 (QUORATE_CHART_JS)" QUORATE_CHART_JS)
set_property(SOURCE embed/files.cc PROPERTY COMPILE_DEFINITIONS)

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
target_sources(quorate_console PRIVATE ${embedded})

# The licences of the code that is compiled in.
foreach(package libjs-chart.js node-react node-d3-hierarchy node-diff)
  install(FILES /usr/share/doc/${package}/copyright DESTINATION share/doc/quorate/licenses RENAME ${package} OPTIONAL)
endforeach()
