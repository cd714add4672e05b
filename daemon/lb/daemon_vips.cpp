// Connects static VIPs and the guard of reserved addresses to the rest of the daemon.

#include <utility>

#include "daemon/daemon_impl.hpp"

namespace muster::daemon {

StaticVips::Hooks Daemon::Impl::static_vip_hooks() {
  return {.publisher =
              [this] {
                using Publisher = StaticVips::Publisher;
                const Mesh::Status& status = mesh_->status();
                if (status.publisher.empty() || status.publisher == mesh_->self()) {
                  return status.alive > 1 ? Publisher::missing : Publisher::unknown;
                }
                return status.deaf ? Publisher::without_master : Publisher::working;
              },
          .publish =
              [this](Observation changes) {
                deliver(cluster_.begin(std::make_shared<Observation>(std::move(changes)),
                                       Clock::now(), std::chrono::system_clock::now()));
                if (cluster_.busy() && !working_) work_on();
              },
          .deliver = [this](const ClusterDelta& delta) { deliver(delta); },
          .replicate =
              [this] {
                if (mesh_ != nullptr) mesh_->flush();
              }};
}

AddressGuard::Hooks Daemon::Impl::address_guard_hooks() {
  return {.members = [this] { return mesh_ == nullptr ? nullptr : mesh_->members(); },
          .reserve =
              [this](lb::ReservedAddresses reserved) {
                if (balances_) balancer_->set_reserved(std::move(reserved));
              },
          .replicate = [this] { mesh_->flush(); }};
}

}  // namespace muster::daemon
