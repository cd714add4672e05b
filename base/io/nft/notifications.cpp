#include "base/io/nft/notifications.hpp"

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <utility>
#include <vector>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/sockios.h>

#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "base/io/unique_fd.hpp"

namespace muster::nft {
namespace {

/// Their notifications take 32 MB. A pause costs each subscriber a comparison if another
/// transaction coincides, so it does not pay for routine changes.
constexpr std::size_t kManyElements = 4096;

using NamespaceId = ino_t;

Result<NamespaceId> namespace_of(const netlink::Socket& socket) {
  const UniqueFd netns{::ioctl(socket.fd(), SIOCGSKNS)};
  struct stat status {};
  if (!netns.valid() || ::fstat(netns.get(), &status) < 0) return netlink::errno_code(errno);
  return status.st_ino;
}

/// A transaction increments the generation before it sends its notifications. An empty batch
/// changes nothing and has no response, but waits for the kernel's lock on the ruleset.
void await_running_transaction(netlink::Socket& socket) {
  netlink::Writer out;
  begin_batch(out, socket.next_sequence());
  end_batch(out, socket.next_sequence());
  ::send(socket.fd(), out.bytes().data(), out.size(), 0);
}

struct Subscriber {
  netlink::Socket socket;
  NamespaceId netns;
  int pauses = 0;  // guarded by the registry's mutex

  /// Makes the kernel queue an acknowledgment, which also wakes the socket's reader.
  void report_gap() const {
    nlmsghdr request{};
    request.nlmsg_len = sizeof request;
    request.nlmsg_type = NLMSG_NOOP;
    request.nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
    ::send(socket.fd(), &request, sizeof request, MSG_DONTWAIT);
  }
};

using Subscribers = std::vector<std::shared_ptr<Subscriber>>;

/// One per process, because writers and listeners belong to unrelated features and threads.
class Registry {
 public:
  static Registry& instance() {
    static Registry registry;
    return registry;
  }

  void add(const std::shared_ptr<Subscriber>& subscriber) {
    const std::scoped_lock lock{mutex_};
    std::erase_if(all_, [](const auto& one) { return one.expired(); });
    all_.push_back(subscriber);
  }

  Subscribers pause(NamespaceId netns) {
    const std::scoped_lock lock{mutex_};
    Subscribers paused;
    for (const auto& one : all_) {
      auto subscriber = one.lock();
      if (!subscriber || subscriber->netns != netns) continue;
      if (subscriber->pauses++ == 0) subscriber->socket.leave(NFNLGRP_NFTABLES);
      paused.push_back(std::move(subscriber));
    }
    return paused;
  }

  void resume(const Subscribers& paused) {
    const std::scoped_lock lock{mutex_};
    for (const auto& subscriber : paused) {
      if (--subscriber->pauses == 0 && !subscriber->socket.join(NFNLGRP_NFTABLES))
        subscriber->report_gap();
    }
  }

 private:
  std::mutex mutex_;
  std::vector<std::weak_ptr<Subscriber>> all_;
};

}  // namespace

Result<std::shared_ptr<netlink::Socket>> subscribe(netlink::Socket socket) {
  const auto netns = namespace_of(socket);
  if (!netns) return netns.error();
  if (const auto done = socket.join(NFNLGRP_NFTABLES); !done) return done.error();
  const auto subscriber = std::make_shared<Subscriber>(std::move(socket), *netns);
  Registry::instance().add(subscriber);
  return std::shared_ptr<netlink::Socket>{subscriber, &subscriber->socket};
}

bool causes_many_notifications(netlink::Bytes batch) {
  std::size_t count = 0;
  netlink::Messages messages{batch};
  while (const auto message = messages.next()) {
    const int type = message->header.nlmsg_type - (NFNL_SUBSYS_NFTABLES << 8);
    if (type != NFT_MSG_NEWSETELEM && type != NFT_MSG_DELSETELEM) continue;
    const netlink::Attribute list =
        netlink::find(message->attributes(sizeof(nfgenmsg)), NFTA_SET_ELEM_LIST_ELEMENTS);
    for (netlink::Attributes elements{list.value}; elements.next();) {
      if (++count >= kManyElements) return true;
    }
  }
  return false;
}

Result<void> without_notifications(netlink::Socket& socket,
                                   const std::function<Result<void>()>& commit) {
  const auto netns = namespace_of(socket);
  if (!netns) return commit();  // a lack of descriptors must not stop updates
  const std::uint32_t before = generation(socket);
  await_running_transaction(socket);
  const Subscribers paused = Registry::instance().pause(*netns);
  const auto done = commit();
  std::string detail = socket.detail();
  Registry::instance().resume(paused);
  if (before == 0 || generation(socket) != before + (done ? 1U : 0U)) {
    for (const auto& subscriber : paused) subscriber->report_gap();
  }
  socket.keep_detail(std::move(detail));
  return done;
}

}  // namespace muster::nft
