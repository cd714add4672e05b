#include "base/io/worker.hpp"
#include "mesos/core/snapshot.hpp"
#include "mesos/io/observer_impl.hpp"

// Which agents there are, and where: one question beside the stream.

namespace muster::mesos {
namespace {

constexpr Duration kNaming{10'000};  // until ZooKeeper has said who leads
constexpr Duration kAgentResolveLimit{2'000};
constexpr std::size_t kMaxNames = 16;  // of agents whose pid carries no address

using Found = Result<std::vector<IpAddress>, std::string>;
using Listed = Result<std::vector<Agent>, std::string>;

}  // namespace

asio::awaitable<void> Observer::Impl::until_named() {
  while (targets_.list().empty()) co_await change_.async_wait(kToken);
}

asio::awaitable<Found> Observer::Impl::agents() {
  struct Asking {
    explicit Asking(Impl& impl) : impl_{impl} { set(true); }
    ~Asking() { set(false); }
    Asking(const Asking&) = delete;
    Asking& operator=(const Asking&) = delete;
    void set(bool asking) {
      impl_.asking_ = asking;
      impl_.change_.cancel();
    }
    Impl& impl_;
  };
  const Asking asking{*this};
  co_await either(until_named(), sleep_for(kNaming));
  const std::vector<MasterUrl> masters = targets_.list();  // it may change meanwhile
  std::string error{"no master is known yet"};
  for (const MasterUrl& url : masters) {
    Target target{url, true, true};  // GCC 12 frees a temporary in here twice
    Found found = co_await agents_of(std::move(target));
    if (found) co_return found;
    error = found.error();
  }
  co_return error;
}

/// Ends when the master lists an agent no more that it told of. It has events only for agents that
/// take their leave; of one that is unreachable or gone the next snapshot tells, by its absence.
asio::awaitable<void> Observer::Impl::until_agents_go(Target target) {
  const auto half = static_cast<std::uint64_t>(options_.agents_interval.count() / 2);
  for (;;) {
    co_await sleep_for(Duration{static_cast<std::int64_t>(half + rng_.below(half + 1))});
    auto asking = list_agents(target);
    const Listed listed = co_await std::move(asking);
    // One that came since the answer was written costs a snapshot too many, and nothing else.
    if (listed && state_.knows_others(*listed)) co_return;
  }
}

/// By id.
asio::awaitable<Listed> Observer::Impl::list_agents(Target target) {
  HttpRequest request;
  request.post = true;
  request.target = "/api/v1";
  request.body = R"({"type":"GET_AGENTS"})";
  request.aside = true;
  auto opened = co_await open(std::move(target), std::move(request));
  if (!opened) co_return opened.error();
  const MasterUrl url = opened->target.url;
  if (opened->head.status != 200) {
    std::string error = co_await refusal(std::move(*opened));
    co_return error;
  }
  std::string body;
  const std::string broken = co_await read_body(*opened, body);
  if (!broken.empty()) co_return sentence(url, broken);
  using Parsed = Result<std::vector<Agent>, ParseError>;
  auto parse = [text = std::move(body)] { return parse_get_agents(text); };
  auto parsing = on_worker<Parsed>(workers_, std::move(parse));
  Parsed agents = co_await std::move(parsing);
  if (!agents) {
    co_return sentence(url, "the agent list is " + std::string{to_string(agents.error())});
  }
  co_return std::move(*agents);
}

asio::awaitable<Found> Observer::Impl::agents_of(Target target) {
  auto asking = list_agents(std::move(target));
  const Listed agents = co_await std::move(asking);
  if (!agents) co_return agents.error();
  std::vector<IpAddress> addresses;
  std::size_t names = 0;
  for (const Agent& agent : *agents) {
    addresses.insert(addresses.end(), agent.addresses.begin(), agent.addresses.end());
    if (!agent.addresses.empty() || agent.hostname.empty() || ++names > kMaxNames) continue;
    const auto found = co_await resolver_.resolve(agent.hostname, kAgentResolveLimit);
    if (found) addresses.insert(addresses.end(), found->begin(), found->end());
  }
  co_return addresses;
}

}  // namespace muster::mesos
