# cmake -D OUTPUT=files.cc -D FILES=PATH,PATH... -P embed.cmake: writes the definition of console::files().
string(REPLACE "," ";" FILES "${FILES}")
set(rows "")
foreach(path ${FILES})
  get_filename_component(name ${path} NAME)
  file(SIZE ${path} size)
  file(READ ${path} hex HEX)
  string(REGEX REPLACE "(..)" "\\\\x\\1" escaped "${hex}")
  string(APPEND rows "    {\"${name}\", {\"${escaped}\", ${size}}},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"console/embed/files.h\"
std::span<const quorate::console::File> quorate::console::files() {
  static constexpr File kFiles[] = {\n${rows}  };
  return kFiles;
}
")
