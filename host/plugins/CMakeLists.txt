# Turns plugins.toml into objects.
target_link_libraries(quorate_host_plugins PUBLIC quorate_host_auth quorate_settings)
quorate_optimise_less(quorate_host_plugins)
