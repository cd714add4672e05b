#include "lb/io/ipset/rules.hpp"

#include <algorithm>
#include <array>
#include <spdlog/spdlog.h>
#include <utility>

#include "lb/io/ipset/sets.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb::ipset {
namespace {

constexpr Duration kLook{500};
/// Somebody else's rule ahead of ours can only be found by having all listed.
constexpr Duration kOrder{25'000};
/// Two families, each of which may wait 5 s for the lock, and again for what it then finds.
constexpr int kRulesPatience = 15;

constexpr const char* kMended = "lb: another process changed iptables; restored the rules for IPVS";

/// How many rules look into each kind of set: lb/ipset/rules.cpp.
struct Looked {
  Kind kind;
  std::uint32_t rules;
};
constexpr std::array kLooked{Looked{Kind::vips, 1}, Looked{Kind::refused, 1},
                             Looked{Kind::addresses, 4}, Looked{Kind::hairpin, 1},
                             Looked{Kind::bridges, 1}};

}  // namespace

Rules::~Rules() {
  stop();
}

void Rules::stop() {
  {
    const std::scoped_lock lock{mutex_};
    stopped_ = true;
  }
  wake_.notify_all();
  if (!thread_.joinable()) return;
  client_.cancel();
  thread_.join();
}

bool Rules::stopped() {
  const std::scoped_lock lock{mutex_};
  return stopped_;
}

std::string Rules::problem() {
  const std::scoped_lock lock{mutex_};
  return problem_;
}

/// With `asking_` held. `ranges`: of the families whose rules it is about.
Result<Rules::Told> Rules::ask(const std::vector<Prefix>& ranges, bool only_try) {
  const auto said = client_.ask(rules_request(ranges, accepted_, only_try), kRulesPatience);
  const std::scoped_lock lock{mutex_};
  problem_ = said ? std::string{} : client_.detail();
  if (!said) return said.error() == Errc::no_ipset_helper ? said.error() : Errc::no_iptables;
  Told told;
  for (const std::string& line : *said) {
    if (line == "changed") {
      told.changed = true;
    } else {
      told.dropping.push_back(line);
    }
  }
  return told;
}

Result<Rules::Told> Rules::begin(bool only_try) {
  const std::scoped_lock asking{asking_};
  return ask(ranges_, only_try);
}

Result<Rules::Told> Rules::accept(const std::vector<forward::Accepted>& accepted) {
  const std::scoped_lock asking{asking_};
  const bool as_before = accepted_ == accepted;
  accepted_ = accepted;
  auto told = ask(ranges_);
  if (told && told->changed && as_before) {
    told->changed = false;  // by this
    spdlog::warn(kMended);
  }
  return told;
}

void Rules::changing() {
  const std::scoped_lock lock{mutex_};
  sizes_.reset();
  ++changes_;
}

void Rules::expect(Sizes sizes) {
  const std::scoped_lock lock{mutex_};
  sizes_ = std::move(sizes);
  ++changes_;
}

void Rules::watch(std::function<void()> on_loss) {
  on_loss_ = std::move(on_loss);
  ordered_ = Clock::now();
  thread_ = std::thread{[this] { run(); }};
}

void Rules::run() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket)
    spdlog::warn("lb: cannot monitor iptables for changes: {}", socket.error().message());
  std::unique_lock lock{mutex_};
  while (socket && !wake_.wait_for(lock, kLook, [this] { return stopped_; })) {
    lock.unlock();
    look(*socket);
    lock.lock();
  }
}

/// Whoever asks how the balancer is shall hear of a new problem, or of its end, at once.
void Rules::mend(const std::vector<Prefix>& harmed, bool all) {
  const std::string before = problem();
  {
    const std::scoped_lock asking{asking_};
    const auto done = ask(harmed);
    if (done && all) ordered_ = Clock::now();
    if (done && done->changed) {
      spdlog::warn(kMended);
    }
  }
  const std::string now = problem();
  if (now == before || stopped()) return;
  if (!now.empty()) spdlog::warn("lb: cannot maintain the iptables rules for IPVS: {}", now);
  on_loss_();
}

void Rules::look(netlink::Socket& socket) {
  std::unique_lock lock{mutex_};
  const auto sizes = sizes_;
  const std::uint64_t changes = changes_;
  // Of all families if it is not known which one had a problem.
  const bool all = !problem_.empty() || Clock::now() - ordered_ >= kOrder;
  lock.unlock();
  const auto found = headers(socket);
  if (!found && netlink::is_passing(found.error())) return;
  const auto header = [&found](const std::string& name) {
    const auto set = found ? found->find(name) : std::map<std::string, Header>::const_iterator{};
    return !found || set == found->end() ? Header{} : set->second;
  };
  const auto is_harmed = [&](const Prefix& range) {
    return std::any_of(kLooked.begin(), kLooked.end(), [&](const Looked& one) {
      return header(set_name(range.address.family(), one.kind)).references != one.rules;
    });
  };
  std::vector<Prefix> harmed;
  for (const Prefix& range : ranges_) {
    if (all || is_harmed(range)) harmed.push_back(range);
  }
  if (!harmed.empty()) mend(harmed, all);
  if (!sizes) return;
  const bool whole = std::all_of(sizes->begin(), sizes->end(), [&](const auto& one) {
    return header(one.first).elements.value_or(one.second) == one.second;
  });
  lock.lock();
  const bool still = changes == changes_ && !stopped_;
  lock.unlock();
  // Once: who is told again while he looks begins anew.
  if (whole || !still || told_ == changes) return;
  told_ = changes;
  on_loss_();
}

}  // namespace muster::lb::ipset
