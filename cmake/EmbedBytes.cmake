# Embeds a binary file as bpf::object_bytes(): cmake -DOUT=x.cpp -DIN=x.o -P EmbedBytes.cmake
file(READ ${IN} bytes HEX)
string(REGEX REPLACE "(................................)" "\\1\n" bytes "${bytes}")
string(REGEX REPLACE "([0-9a-f][0-9a-f])" "0x\\1," bytes "${bytes}")
file(WRITE ${OUT} "// Made from ${IN}; do not edit.
#include \"lb/io/bpf/object.hpp\"

namespace muster::lb::bpf {
namespace {
// libbpf reads it as an ELF file, in place.
alignas(16) constexpr std::uint8_t kObject[] = {
${bytes}};
}  // namespace
std::span<const std::uint8_t> object_bytes() noexcept {
  return kObject;
}
}  // namespace muster::lb::bpf
")
