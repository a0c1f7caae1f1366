# Turns plugins.toml into objects.
target_link_libraries(quorate_host_plugins PUBLIC quorate_host_auth quorate_host_config)
quorate_optimise_less(quorate_host_plugins)
file(GLOB shipped RELATIVE ${PROJECT_SOURCE_DIR}/plugins ${PROJECT_SOURCE_DIR}/plugins/*-*)
list(JOIN shipped "," shipped)
target_compile_definitions(quorate_host_plugins PRIVATE QUORATE_SHIPPED_PLUGINS="${shipped}")
