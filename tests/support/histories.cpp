#include "tests/support/histories.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <zlib.h>

#include <boost/json/parse.hpp>

#include "tests/support/source_dir.hpp"

namespace muster::testing {
namespace {

constexpr std::string_view kExtension = ".jsonl.gz";

std::filesystem::path recordings_directory() {
  return std::filesystem::path{source_dir()} / "tests/fixtures/marathon-live";
}

std::string decompress(const std::filesystem::path& path) {
  const std::unique_ptr<gzFile_s, decltype(&gzclose)> file{gzopen(path.c_str(), "rb"), &gzclose};
  if (!file) throw std::runtime_error{"cannot open " + path.string()};
  std::string text;
  std::array<char, 16384> chunk{};
  int size = 0;
  while ((size = gzread(file.get(), chunk.data(), chunk.size())) > 0) {
    text.append(chunk.data(), static_cast<std::size_t>(size));
  }
  int error = Z_OK;
  const char* const message = gzerror(file.get(), &error);
  if (error != Z_OK) throw std::runtime_error{std::string{"cannot decompress "} + message};
  return text;
}

}  // namespace

std::vector<boost::json::value> read_marathon_recording(const std::string& name) {
  std::istringstream text{decompress(recordings_directory() / (name + std::string{kExtension}))};
  std::vector<boost::json::value> lines;
  for (std::string line; std::getline(text, line);) lines.push_back(boost::json::parse(line));
  return lines;
}

std::vector<boost::json::value> read_history(const std::string& name) {
  std::vector<boost::json::value> lines = read_marathon_recording("histories/" + name);
  std::ranges::stable_sort(
      lines, {}, [](const boost::json::value& line) { return line.at("t").to_number<double>(); });
  return lines;
}

std::vector<std::string> history_names() {
  std::vector<std::string> names;
  for (const auto& entry :
       std::filesystem::directory_iterator{recordings_directory() / "histories"}) {
    const std::string file = entry.path().filename();
    if (file.ends_with(kExtension)) names.push_back(file.substr(0, file.find('.')));
  }
  std::ranges::sort(names);
  return names;
}

}  // namespace muster::testing
