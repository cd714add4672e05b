#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/migrate/compare.hpp"
#include "cli/migrate/json_settings.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr std::size_t kMaxLabel = 63;
constexpr std::string_view kNoPort = ":0";

using Values = std::set<std::string>;
using NameTable = std::map<std::string, Values>;  // names in lower case, without the last dot

std::string without_last_dot(std::string name) {
  if (name.ends_with('.')) name.pop_back();
  return name;
}

NameTable table_of(const json::value& answer, std::string_view type) {
  NameTable out;
  const json::value* const records = at(answer, "Records");
  const json::value* const names = records == nullptr ? nullptr : at(*records, type);
  if (names == nullptr || !names->is_object()) return out;
  for (const auto& [name, values] : names->get_object()) {
    Values& all = out[without_last_dot(lower_case(name))];
    for (const json::value& value : items(values)) {
      if (value.is_string()) all.insert(lower_case(value.get_string()));
    }
  }
  return out;
}

std::string some_of(const Values& values) {
  constexpr std::size_t kMost = 3;
  std::string out;
  std::size_t count = 0;
  for (const std::string& value : values) {
    if (count++ == kMost) return out + ", …";
    out += (out.empty() ? "" : ", ") + value;
  }
  return out;
}

bool has_long_label(std::string_view name) {
  for (std::size_t from = 0; from < name.size();) {
    const std::size_t dot = std::min(name.find('.', from), name.size());
    if (dot - from > kMaxLabel) return true;
    from = dot + 1;
  }
  return false;
}

/// Where SRV records lead, by address: `10.0.0.1:80` for `web-1-s0.marathon.mesos.:80`.
Values places_of(const Values& targets, const NameTable& addresses) {
  Values out;
  for (const std::string& target : targets) {
    const std::size_t colon = std::min(target.rfind(':'), target.size());
    const auto found = addresses.find(without_last_dot(target.substr(0, colon)));
    if (found == addresses.end()) return targets;
    for (const std::string& address : found->second) out.insert(address + target.substr(colon));
  }
  return out;
}

/// Differences of one kind, of which one is shown.
struct Kind {
  std::size_t count = 0;
  std::string example;
  void add(const std::string& name) {
    if (count++ == 0) example = name;
  }
};

class NameComparer {
 public:
  NameComparer(const json::value& theirs, const json::value& ours)
      : theirs_{theirs},
        ours_{ours},
        domain_{'.' + without_last_dot(lower_case(text(theirs, "Domain")))},
        server_{without_last_dot(lower_case(text(theirs, "Mname")))},
        addresses_{table_of(ours, "As")},
        addresses_there_{table_of(theirs, "As")} {}

  Comparison run() {
    const std::string here = '.' + without_last_dot(lower_case(text(ours_, "Domain")));
    if (here != domain_) {
      out_.look.push_back("the domain is " + domain_ + " in Mesos-DNS and " + here +
                          " in muster: set dns.domain");
      return std::move(out_);
    }
    for (const char* const type : {"As", "AAAAs", "SRVs"}) compare_type(type);
    out_.alike.push_back(plural(std::to_string(alike_), "name"));
    if (alike_ == 0 && out_.look.size() > 1) {
      out_.look.insert(
          out_.look.begin(),
          "no identical names: check that Mesos-DNS and muster belong to the same cluster");
    }
    say(agent_there_,
        "the Mesos agent's address in Mesos-DNS and the container's address in muster: to match "
        "Mesos-DNS, set dns.ip_sources = [\"host\", \"netinfo\"]",
        out_.look);
    say(agent_here_,
        "the container's address in Mesos-DNS and the Mesos agent's address in muster: to match "
        "Mesos-DNS, set dns.ip_sources = [\"netinfo\", \"host\"]",
        out_.look);
    say(port_zero_, "an unusable SRV record with port 0 in Mesos-DNS, which muster omits",
        out_.better);
    say(reached_, "a different SRV target in muster: the address on which the port is open",
        out_.better);
    say(renamed_, "SRV targets with different names but the same addresses", out_.better);
    say(long_, "a label longer than the DNS limit of 63 bytes, which muster truncates",
        out_.better);
    say(numbers_, "a different master's address: muster numbers the masters in address order",
        out_.better);
    say(schedulers_,
        "a record in Mesos-DNS that requires the scheduler's PID: set mesos.mode = \"poll\" to get "
        "it in muster",
        out_.look);
    say(more_, "a record only in muster", out_.better);
    return std::move(out_);
  }

 private:
  static void say(const Kind& kind, const std::string& what, std::vector<std::string>& to) {
    if (kind.count == 0) return;
    to.push_back(plural(std::to_string(kind.count), "name") +
                 (kind.count == 1 ? " has " : " have ") + what + " (" + kind.example + ')');
  }

  void compare_type(std::string_view type) {
    const NameTable there = table_of(theirs_, type);
    const NameTable here = type == "As" ? addresses_ : table_of(ours_, type);
    const std::string shown_type{type.substr(0, type.size() - 1)};
    for (const auto& [name, values] : there) {
      if (name == server_) continue;  // each server's own
      const auto found = here.find(name);
      if (found != here.end() && found->second == values) {
        ++alike_;
      } else if (found == here.end()) {
        only_there(shown_type, name, values);
      } else {
        differ(shown_type, name, values, found->second);
      }
    }
    for (const auto& [name, values] : here) {
      if (!there.contains(name) && name != server_) more_.add(name);
    }
  }

  void only_there(const std::string& type, const std::string& name, const Values& values) {
    const bool no_port = type == "SRV" && std::ranges::all_of(values, [](const std::string& value) {
                           return value.ends_with(kNoPort);
                         });
    if (no_port) return port_zero_.add(name);
    if (has_long_label(name)) return long_.add(name);
    if (name.starts_with("_framework._tcp.")) return schedulers_.add(name);
    out_.look.push_back(name + " (" + type + ") is " + some_of(values) +
                        " in Mesos-DNS and missing in muster");
  }

  void differ(const std::string& type, const std::string& name, const Values& there,
              const Values& here) {
    if (is_numbered_master(name)) return numbers_.add(name);
    if (type == "SRV") {
      Values usable = there;
      if (std::erase_if(usable, [](const auto& value) { return value.ends_with(kNoPort); }) > 0 &&
          usable == here) {
        return port_zero_.add(name);
      }
      if (places_of(usable, addresses_there_) == places_of(here, addresses_)) {
        return renamed_.add(name);
      }
      if (of_tasks(there) == of_tasks(here)) return reached_.add(name);
    } else if (name.ends_with(domain_)) {
      // The agent's address has a name of its own.
      const std::string agent = name.substr(0, name.size() - domain_.size()) + ".slave" + domain_;
      const auto found = addresses_.find(agent);
      if (found != addresses_.end() && found->second == there) return agent_there_.add(name);
      if (found != addresses_.end() && found->second == here) return agent_here_.add(name);
    }
    out_.look.push_back(name + " (" + type + ") is " + some_of(there) + " in Mesos-DNS and " +
                        some_of(here) + " in muster");
  }

  bool is_numbered_master(std::string_view name) const {
    constexpr std::string_view kMaster = "master";
    if (!name.starts_with(kMaster) || !name.ends_with(domain_)) return false;
    const std::string_view number =
        name.substr(kMaster.size(), name.size() - kMaster.size() - domain_.size());
    return !number.empty() && number.find_first_not_of("0123456789") == std::string_view::npos;
  }

  /// The same target for whichever address of a task it is: `.slave` is its agent's, and
  /// `ip-9-0-2-130.` before its name the one of its addresses that a port is open at.
  Values of_tasks(const Values& values) const {
    Values out;
    for (std::string value : values) {
      if (value.starts_with("ip-")) value.erase(0, value.find('.') + 1);
      const std::size_t slave = value.find(".slave" + domain_);
      if (slave != std::string::npos) value.erase(slave, std::string_view{".slave"}.size());
      out.insert(std::move(value));
    }
    return out;
  }

  const json::value& theirs_;
  const json::value& ours_;
  std::string domain_;  // with its dot
  std::string server_;
  NameTable addresses_;  // here, IPv4
  NameTable addresses_there_;
  Comparison out_;
  std::size_t alike_ = 0;
  Kind agent_there_;
  Kind agent_here_;
  Kind port_zero_;
  Kind reached_;
  Kind renamed_;
  Kind long_;
  Kind numbers_;
  Kind schedulers_;
  Kind more_;
};

}  // namespace

Comparison compare_names(const json::value& theirs, const json::value& ours) {
  return NameComparer{theirs, ours}.run();
}

}  // namespace muster::cli
