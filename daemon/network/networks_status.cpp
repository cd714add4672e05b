#include <algorithm>
#include <map>

#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>

#include "daemon/network/networks.hpp"
#include "network/io/tunnel.hpp"

// The overlay's status and metrics.
namespace muster::daemon {
namespace {

template <class Builder>
auto& family(prometheus::Registry& registry, Builder builder, const char* name, const char* help) {
  return builder.Name(name).Help(help).Register(registry);
}

}  // namespace

struct Networks::Gauges {
  using Family = prometheus::Family<prometheus::Gauge>;
  explicit Gauges(prometheus::Registry& registry)
      : nodes{family(registry, prometheus::BuildGauge(), "muster_network_nodes",
                     "Other nodes that this node routes overlay network traffic to")
                  .Add({})},
        reduced_paths{family(registry, prometheus::BuildGauge(), "muster_network_smaller_paths",
                             "Nodes whose path MTU is smaller than the interface MTU")
                          .Add({})},
        repairs{family(registry, prometheus::BuildCounter(), "muster_network_mended_total",
                       "Repairs of the overlay network's kernel entries")
                    .Add({})},
        addresses{family(registry, prometheus::BuildGauge(), "muster_network_addresses",
                         "Container addresses in this node's subnets")},
        used{family(registry, prometheus::BuildGauge(), "muster_network_addresses_used",
                    "Container addresses in use on this node")} {}

  void set(const std::string& network, std::size_t capacity, unsigned in_use) {
    auto& [all, taken] = by_network[network];
    if (all == nullptr) {
      all = &addresses.Add({{"network", network}});
      taken = &used.Add({{"network", network}});
    }
    all->Set(static_cast<double>(capacity));
    taken->Set(in_use);
  }
  template <class Kept>
  void forget(Kept is_kept) {
    std::erase_if(by_network, [&](const auto& entry) {
      if (is_kept(entry.first)) return false;
      addresses.Remove(entry.second.first);
      used.Remove(entry.second.second);
      return true;
    });
  }

  prometheus::Gauge& nodes;
  prometheus::Gauge& reduced_paths;
  prometheus::Counter& repairs;
  Family& addresses;
  Family& used;
  std::map<std::string, std::pair<prometheus::Gauge*, prometheus::Gauge*>> by_network;
};

void Networks::update_metrics(std::size_t nodes) {
  if (gauges_ == nullptr) gauges_ = std::make_shared<Gauges>(registry_);
  const network::Overlay::Status& kernel = overlay_->status();
  gauges_->nodes.Set(static_cast<double>(nodes));
  gauges_->reduced_paths.Set(static_cast<double>(paths_.reduced_mtus().size()));
  gauges_->repairs.Increment(static_cast<double>(kernel.repairs) - gauges_->repairs.Value());
  gauges_->forget([this](const std::string& name) {
    return std::ranges::find(config_.networks.all, name, &ContainerNetwork::name) !=
           config_.networks.all.end();
  });
  for (const ContainerNetwork& network : config_.networks.all) {
    const auto used = kernel.container_counts.find(network.name);
    gauges_->set(network.name, capacity(network),
                 used == kernel.container_counts.end() ? 0 : used->second);
  }
}

Networks::Status Networks::status() const {
  Status out;
  if (!is_configured()) return out;
  if (const auto own = config_.node.own()) out.address = own->to_string();
  out.port = config_.networks.port;
  if (overlay_ != nullptr) out.overlay = overlay_->status();
  out.unconfigured = unconfigured_;
  out.unsupported = unsupported_;
  const std::uint32_t overhead =
      config_.node.own() ? network::tunnel_overhead(config_.node.own()->family()) : 0;
  out.mtu = tunnel_mtu();
  out.stale = stale_containers();
  for (const ContainerNetwork& settings : config_.networks.all) {
    Network network{settings, {}, capacity(settings), subnets_.full().contains(settings.name)};
    const std::uint32_t here = cluster::settings_of(settings);
    std::map<IpAddress, Node> nodes;
    for (const auto& [key, record] : subnets_.all()) {
      if (key.network != settings.name || !settings.subnet.contains(key.subnet.address)) continue;
      nodes[record.node].subnets.push_back(key.subnet);
    }
    for (const auto& [address, part] : announcements_) {
      const auto* const announced = part.find(settings.name);
      if (announced == nullptr) continue;
      Node& node = nodes[address];
      node.used = announced->used;
      node.config_differs = announced->settings != here || part.port != config_.networks.port;
      node.full_sized = paths_.carries_full_mtu(address);
      if (address == config_.node.own()) {
        const auto used = out.overlay.container_counts.find(settings.name);
        node.used = used == out.overlay.container_counts.end() ? 0 : used->second;
      } else {
        node.mtu = std::min<std::uint32_t>(out.mtu,
                                           std::max<std::uint32_t>(part.mtu, overhead) - overhead);
        const auto found = paths_.reduced_mtus().find(address);
        if (found != paths_.reduced_mtus().end()) node.mtu = std::min(node.mtu, found->second);
      }
    }
    for (auto& [address, node] : nodes) {
      node.address = address.to_string();
      node.host_down = down_since_.contains(address);
      node.unresponsive = paths_.is_unresponsive(address);
      const auto part = announcements_.find(address);
      node.participates =
          part != announcements_.end() && part->second.find(settings.name) != nullptr;
      network.nodes.push_back(std::move(node));
    }
    out.networks.push_back(std::move(network));
  }
  return out;
}

}  // namespace muster::daemon
