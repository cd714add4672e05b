#include "network/core/policy.hpp"

#include "config/readers.hpp"
#include "network/core/node_file.hpp"

namespace muster::config {

void read_policy(Section policy, Config::Policy& out) {
  policy.choice("mode", {"auto", "off", "audit", "enforce"}, out.mode,
                {.meaning = "[Network policy](../guides/policy.md): `off`, `audit` or `enforce`. "
                            "`auto` is `off` until the first policy label, and then `enforce`",
                 .live = true});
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
  policy.boolean(
      "default_deny", out.default_deny,
      {.meaning = "Also [close containers](../guides/policy.md#default-deny) that have no group",
       .live = true});
  policy.each_text("egress_deny",
                   "a network or @nodes with an optional port and exempt groups, like "
                   "\"10.0.0.0/29:8080 except ops, ci\", in at most 500 bytes and without "
                   "IPv4-mapped addresses",
                   {.meaning = "[Destinations](../guides/policy.md#blocking-egress) that overlay "
                               "containers may not reach",
                    .fallback = "none",
                    .live = true},
                   [&out](const std::string& text) {
                     const bool is_valid = !network::parse_egress_entry(text).empty();
                     if (is_valid) out.egress_deny.push_back(text);
                     return is_valid;
                   });
  if (out.egress_deny.size() > network::kMaxRanges) {
    policy.refuse("egress_deny",
                  "expected at most " + std::to_string(network::kMaxRanges) + " blocks");
  }
  policy.finish();
}

}  // namespace muster::config
