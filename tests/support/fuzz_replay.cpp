#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <string>
#include <vector>

#include "tests/support/fuzz_target.hpp"

namespace {

std::map<std::string, muster::testing::FuzzTarget>& fuzz_targets() {
  static std::map<std::string, muster::testing::FuzzTarget> targets;
  return targets;
}

}  // namespace

bool muster::testing::register_fuzz_target(const char* name, FuzzTarget target) {
  fuzz_targets().emplace(name, target);
  return true;
}

// Replaces libFuzzer's main. It runs the named target over every file of the given directories.
// An empty corpus is a failure, not a pass.
int main(int argc, char** argv) {
  const auto target = fuzz_targets().find(argc > 1 ? argv[1] : "");
  if (target == fuzz_targets().end()) {
    std::fputs("usage: fuzz_replay TARGET DIRECTORY...\nTARGET is one of:\n", stderr);
    for (const auto& known : fuzz_targets()) std::fprintf(stderr, "  %s\n", known.first.c_str());
    return 2;
  }
  std::size_t replayed = 0;
  for (int i = 2; i < argc; ++i) {
    std::vector<std::filesystem::path> files;
    for (const auto& entry : std::filesystem::recursive_directory_iterator{argv[i]}) {
      if (entry.is_regular_file()) files.push_back(entry.path());
    }
    std::sort(files.begin(), files.end());
    for (const auto& file : files) {
      std::ifstream in{file, std::ios::binary};
      const std::string bytes{std::istreambuf_iterator<char>{in}, {}};
      std::printf("%s\n", file.c_str());
      std::fflush(stdout);  // so that a crash names its input
      target->second(reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size());
      ++replayed;
    }
  }
  std::printf("%zu inputs replayed\n", replayed);
  return replayed > 0 ? 0 : 1;
}
