# Embeds text files: cmake -DOUT=x.cpp -DHEADER=x.hpp -DFILES=a;b -P EmbedFiles.cmake
# HEADER declares embedded_files(), which returns each name and content. C++ guarantees string literals only up to 64 KiB.
set(text "// Made from the files named below; do not edit.\n#include \"${HEADER}\"\n\n${OPEN}\n")
set(rows "")
foreach(file ${FILES})
  file(READ ${file} content)
  string(LENGTH "${content}" size)
  if(size GREATER 60000)
    message(FATAL_ERROR "${file}: ${size} bytes exceed the limit of a string literal; split the file")
  endif()
  get_filename_component(name ${file} NAME)
  string(APPEND rows "    {\"${name}\", R\"~embedded~(${content})~embedded~\"},\n")
endforeach()
file(WRITE ${OUT} "${text}const std::vector<EmbeddedFile>& embedded_files() {\n  static const std::vector<EmbeddedFile> kFiles{\n${rows}  };\n  return kFiles;\n}\n${CLOSE}\n")
