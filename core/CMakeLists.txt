add_library(quorate_sdk INTERFACE)
add_library(QuorateSDK::sdk ALIAS quorate_sdk)
target_include_directories(quorate_sdk INTERFACE ${CMAKE_CURRENT_SOURCE_DIR}/include)
target_compile_features(quorate_sdk INTERFACE cxx_std_20)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/src/*.cc)
add_library(quorate_core STATIC ${sources})
target_include_directories(quorate_core PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include ${CMAKE_CURRENT_SOURCE_DIR}/src)
target_link_libraries(quorate_core PUBLIC quorate_sdk Threads::Threads)
if(QUORATE_PCH)
  target_precompile_headers(quorate_core PRIVATE ${QUORATE_PCH_HEADERS})
endif()

# See src/base/mutant.h.
option(QUORATE_MUTANTS "Compile planted bugs into the core, for ./dev mutants" OFF)
if(QUORATE_MUTANTS)
  target_compile_definitions(quorate_core PRIVATE QUORATE_MUTANTS)
endif()
