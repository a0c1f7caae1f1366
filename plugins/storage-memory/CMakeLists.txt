quorate_part(storage-memory)
quorate_add_plugin(storage-memory SOURCES plugin.cc tree.cc)
