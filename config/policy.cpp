#include "config/readers.hpp"
#include "network/core/node_file.hpp"

namespace muster::config {

void read_policy(Section policy, Config::Policy& out) {
  policy.choice(
      "mode", {"off", "audit", "enforce"}, out.mode,
      {.meaning = "[Network policy](policy.md): `off`, `audit` or `enforce`", .live = true});
  policy.each_text(
      "always", "addresses or networks without host bits, like \"10.0.0.0/29\"",
      {.meaning = "Sources that may connect to every container", .fallback = "none", .live = true},
      [&out](const std::string& text) {
        const auto range = Prefix::parse(text);
        if (range) out.always.push_back(*range);
        return range.has_value();
      });
  if (out.always.size() > network::kMaxRanges) {
    policy.refuse("always", "expected at most " + std::to_string(network::kMaxRanges) + " ranges");
  }
  policy.finish();
}

}  // namespace muster::config
