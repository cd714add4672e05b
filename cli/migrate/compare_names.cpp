#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include <boost/json.hpp>

#include "base/text.hpp"
#include "cli/migrate/compare.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr std::size_t kMaxLabel = 63;
constexpr std::size_t kMaxListedValues = 3;
constexpr std::string_view kNoPort = ":0";

using Values = std::set<std::string>;
using NameTable = std::map<std::string, Values>;  // by lowercase name, without the final dot

std::string without_last_dot(std::string name) {
  if (name.ends_with('.')) name.pop_back();
  return name;
}

/// Returns the normalized domain name at a JSON pointer, or an empty string.
std::string name_at(const json::value& zone, std::string_view pointer) {
  json::error_code missing;
  const json::value* const name = zone.find_pointer(pointer, missing);
  return name != nullptr && name->is_string() ? without_last_dot(ascii_lower(name->get_string()))
                                              : "";
}

NameTable table_of(const json::value& zone, std::string_view type) {
  NameTable out;
  json::error_code missing;
  const json::value* const names = zone.find_pointer("/Records/" + std::string{type}, missing);
  if (names == nullptr || !names->is_object()) return out;
  for (const auto& [name, values] : names->get_object()) {
    Values& all = out[without_last_dot(ascii_lower(name))];
    if (!values.is_array()) continue;
    for (const json::value& value : values.get_array()) {
      if (value.is_string()) all.insert(ascii_lower(value.get_string()));
    }
  }
  return out;
}

std::string abbreviate(const Values& values) {
  std::vector<std::string> listed{values.begin(), values.end()};
  if (listed.size() > kMaxListedValues) {
    listed.resize(kMaxListedValues);
    listed.emplace_back("…");
  }
  return join(listed);
}

bool has_long_label(std::string_view name) {
  return std::ranges::any_of(split(name, "."), [](auto label) { return label.size() > kMaxLabel; });
}

/// Resolves SRV targets: `10.0.0.1:80` for `web-1-s0.marathon.mesos.:80`. Returns the targets
/// unchanged if one of them has no address.
Values resolve_targets(const Values& targets, const NameTable& addresses) {
  Values out;
  for (const std::string& target : targets) {
    const std::size_t colon = std::min(target.rfind(':'), target.size());
    const auto found = addresses.find(without_last_dot(target.substr(0, colon)));
    if (found == addresses.end()) return targets;
    for (const std::string& address : found->second) out.insert(address + target.substr(colon));
  }
  return out;
}

/// Counts the differences of one kind, and keeps the first as an example.
struct DifferenceGroup {
  std::size_t count = 0;
  std::string example;
  void add(const std::string& name) {
    if (count++ == 0) example = name;
  }
};

class NameComparer {
 public:
  NameComparer(const json::value& mesos_dns_zone, const json::value& muster_zone)
      : mesos_dns_zone_{mesos_dns_zone},
        muster_zone_{muster_zone},
        domain_{'.' + name_at(mesos_dns_zone, "/Domain")},
        server_name_{name_at(mesos_dns_zone, "/Mname")},
        muster_addresses_{table_of(muster_zone, "As")},
        mesos_dns_addresses_{table_of(mesos_dns_zone, "As")},
        muster_services_{table_of(muster_zone, "SRVs")} {}

  api::Comparison run() {
    const std::string muster_domain = '.' + name_at(muster_zone_, "/Domain");
    if (muster_domain != domain_) {
      result_.look.push_back("the domain is " + domain_ + " in Mesos-DNS and " + muster_domain +
                             " in muster: set dns.domain");
      return std::move(result_);
    }
    for (const char* const type : {"As", "AAAAs", "SRVs"}) compare_type(type);
    result_.alike.push_back(plural(identical_, "name"));
    if (identical_ == 0 && result_.look.size() > 1) {
      result_.look.insert(
          result_.look.begin(),
          "no identical names: check that Mesos-DNS and muster belong to the same cluster");
    }
    summarize(
        agent_address_in_mesos_dns_,
        "the Mesos agent's address in Mesos-DNS and the container's address in muster: to match "
        "Mesos-DNS, set dns.ip_sources = [\"host\", \"netinfo\"]",
        result_.look);
    summarize(
        agent_address_in_muster_,
        "the container's address in Mesos-DNS and the Mesos agent's address in muster: to match "
        "Mesos-DNS, set dns.ip_sources = [\"netinfo\", \"host\"]",
        result_.look);
    summarize(port_zero_, "an unusable SRV record with port 0 in Mesos-DNS, which muster omits",
              result_.better);
    summarize(other_task_address_,
              "a different SRV target in muster: the address on which the port is open",
              result_.better);
    summarize(renamed_targets_, "SRV targets with different names but the same addresses",
              result_.better);
    summarize(long_labels_, "a label longer than the DNS limit of 63 bytes, which muster truncates",
              result_.better);
    summarize(master_numbers_,
              "a different master's address: muster numbers the masters in address order",
              result_.better);
    summarize(
        schedulers_,
        "a record in Mesos-DNS that requires the scheduler's PID: set mesos.mode = \"poll\" to get "
        "it in muster",
        result_.better);
    summarize(container_ports_,
              "an unusable SRV record in Mesos-DNS, which pairs the Mesos agent with a container "
              "port",
              result_.better);
    summarize(muster_only_, "a record only in muster", result_.better);
    return std::move(result_);
  }

 private:
  static void summarize(const DifferenceGroup& group, const std::string& description,
                        std::vector<std::string>& lines) {
    if (group.count == 0) return;
    lines.push_back(plural(group.count, "name") + (group.count == 1 ? " has " : " have ") +
                    description + " (" + group.example + ')');
  }

  void compare_type(std::string_view type) {
    const NameTable in_mesos_dns = table_of(mesos_dns_zone_, type);
    const NameTable in_muster = type == "As" ? muster_addresses_ : table_of(muster_zone_, type);
    const std::string record_type{type.substr(0, type.size() - 1)};
    for (const auto& [name, values] : in_mesos_dns) {
      if (name == server_name_) continue;  // Each server lists its own address.
      const auto found = in_muster.find(name);
      if (found != in_muster.end() && found->second == values) {
        ++identical_;
      } else if (found == in_muster.end()) {
        classify_missing(record_type, name, values);
      } else {
        classify_difference(record_type, name, values, found->second);
      }
    }
    for (const auto& [name, values] : in_muster) {
      if (!in_mesos_dns.contains(name) && name != server_name_) muster_only_.add(name);
    }
  }

  void classify_missing(const std::string& type, const std::string& name, const Values& values) {
    const bool no_port = type == "SRV" && std::ranges::all_of(values, [](const std::string& value) {
                           return value.ends_with(kNoPort);
                         });
    if (no_port) return port_zero_.add(name);
    if (type == "SRV" && without_container_ports(name, values).empty()) {
      return container_ports_.add(name);
    }
    if (has_long_label(name)) return long_labels_.add(name);
    if (name.starts_with("_framework._tcp.")) return schedulers_.add(name);
    result_.look.push_back(name + " (" + type + ") is " + abbreviate(values) +
                           " in Mesos-DNS and missing in muster");
  }

  void classify_difference(const std::string& type, const std::string& name,
                           const Values& in_mesos_dns, const Values& in_muster) {
    if (is_numbered_master(name)) return master_numbers_.add(name);
    if (type == "SRV") {
      Values usable = in_mesos_dns;
      if (std::erase_if(usable, [](const auto& value) { return value.ends_with(kNoPort); }) > 0 &&
          usable == in_muster) {
        return port_zero_.add(name);
      }
      if (Values open = without_container_ports(name, usable); open != usable) {
        if (task_names(open) == task_names(in_muster)) return container_ports_.add(name);
      }
      if (resolve_targets(usable, mesos_dns_addresses_) ==
          resolve_targets(in_muster, muster_addresses_)) {
        return renamed_targets_.add(name);
      }
      if (task_names(usable) == task_names(in_muster)) return other_task_address_.add(name);
    } else if (name.ends_with(domain_)) {
      // The `.slave` name always has the Mesos agent's address.
      const std::string agent = name.substr(0, name.size() - domain_.size()) + ".slave" + domain_;
      const auto found = muster_addresses_.find(agent);
      if (found != muster_addresses_.end() && found->second == in_mesos_dns)
        return agent_address_in_mesos_dns_.add(name);
      if (found != muster_addresses_.end() && found->second == in_muster)
        return agent_address_in_muster_.add(name);
    }
    result_.look.push_back(name + " (" + type + ") is " + abbreviate(in_mesos_dns) +
                           " in Mesos-DNS and " + abbreviate(in_muster) + " in muster");
  }

  /// Removes the targets of a `.slave` name whose port muster has only on the container's address.
  Values without_container_ports(const std::string& name, Values targets) const {
    const std::string suffix = ".slave" + domain_;
    if (!name.ends_with(suffix)) return targets;
    const auto own = muster_services_.find(name.substr(0, name.size() - suffix.size()) + domain_);
    if (own == muster_services_.end()) return targets;
    std::map<Values, Values> endpoints;  // by task and port
    for (const std::string& target : own->second) {
      endpoints[task_names({target})] = resolve_targets({target}, muster_addresses_);
    }
    std::erase_if(targets, [&](const std::string& target) {
      const auto found = endpoints.find(task_names({target}));
      return found != endpoints.end() &&
             found->second != resolve_targets({target}, mesos_dns_addresses_);
    });
    return targets;
  }

  bool is_numbered_master(std::string_view name) const {
    constexpr std::string_view kMaster = "master";
    if (!name.starts_with(kMaster) || !name.ends_with(domain_)) return false;
    const std::string_view number =
        name.substr(kMaster.size(), name.size() - kMaster.size() - domain_.size());
    return !number.empty() && number.find_first_not_of("0123456789") == std::string_view::npos;
  }

  /// Reduces SRV targets to task names. Removes `.slave`, which selects the agent's address, and a
  /// prefix like `ip-9-0-2-130.`, which selects one of the task's addresses. A task in a group
  /// has a name with dots and one with hyphens.
  Values task_names(const Values& values) const {
    Values out;
    for (std::string value : values) {
      if (value.starts_with("ip-")) value.erase(0, value.find('.') + 1);
      const std::size_t slave = value.find(".slave" + domain_);
      if (slave != std::string::npos) value.erase(slave, std::string_view{".slave"}.size());
      std::ranges::replace(value, '.', '-');
      out.insert(std::move(value));
    }
    return out;
  }

  const json::value& mesos_dns_zone_;
  const json::value& muster_zone_;
  std::string domain_;  // with a leading dot
  std::string server_name_;
  NameTable muster_addresses_;  // IPv4 only
  NameTable mesos_dns_addresses_;
  NameTable muster_services_;
  api::Comparison result_;
  std::size_t identical_ = 0;
  DifferenceGroup agent_address_in_mesos_dns_;
  DifferenceGroup agent_address_in_muster_;
  DifferenceGroup port_zero_;
  DifferenceGroup other_task_address_;
  DifferenceGroup renamed_targets_;
  DifferenceGroup long_labels_;
  DifferenceGroup master_numbers_;
  DifferenceGroup schedulers_;
  DifferenceGroup container_ports_;
  DifferenceGroup muster_only_;
};

}  // namespace

api::Comparison compare_names(const json::value& mesos_dns_zone, const json::value& muster_zone) {
  return NameComparer{mesos_dns_zone, muster_zone}.run();
}

}  // namespace muster::cli
