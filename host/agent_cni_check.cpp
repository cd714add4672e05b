#include "host/agent_cni_check.hpp"

#include <cerrno>
#include <filesystem>
#include <set>
#include <string>
#include <system_error>
#include <utility>

#include <boost/asio/this_coro.hpp>
#include <prometheus/registry.h>

#include "base/io/http/ask.hpp"
#include "base/io/http/redirect.hpp"
#include "base/io/http/tls_alias_client.hpp"
#include "base/io/resolver.hpp"
#include "base/io/state_file.hpp"
#include "base/io/worker.hpp"
#include "network/core/json_fields.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"
#include "base/text.hpp"

namespace muster::host {
namespace {

namespace asio = boost::asio;

constexpr Duration kAgentFlagsTimeout{3'000};
constexpr std::size_t kMaxAgentFlagsBytes = std::size_t{1} << 20;
constexpr std::size_t kMaxCniFileBytes = std::size_t{64} << 10;

std::string string_member(const boost::json::object& object, std::string_view name) {
  const boost::json::value* const value = object.if_contains(name);
  return value != nullptr && value->is_string() ? std::string{value->get_string()} : std::string{};
}

/// Returns the networks for which the directory has a muster-cni configuration that Mesos accepts.
/// Returns nothing if the directory is not fully readable, for example because the agent runs in a
/// container.
std::optional<std::set<std::string>> muster_cni_networks(const std::string& directory) {
  std::set<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator entry{directory, error}, end; !error && entry != end;
       entry.increment(error)) {
    const auto bytes = read_file(entry->path(), kMaxCniFileBytes);
    if (!bytes && bytes.error().value() == EACCES) return std::nullopt;
    if (!bytes) continue;
    const std::string_view text{reinterpret_cast<const char*>(bytes->data()), bytes->size()};
    const auto file = network::parse_object(text);
    // Mesos ignores plugin lists, which have no `type`. A wrapper plugin may delegate to
    // muster-cni.
    if (file && file->contains("type") && text.contains("\"muster-cni\"")) {
      names.insert(string_member(*file, "name"));
    }
  }
  return error ? std::nullopt : std::optional{std::move(names)};
}

/// Returns true if every directory of the search path is readable and none contains muster-cni.
bool lacks_muster_cni(const std::string& search_path) {
  for (const std::filesystem::path directory : split(search_path, ":")) {
    std::error_code error;
    if (!std::filesystem::is_directory(directory, error) ||
        std::filesystem::exists(directory / "muster-cni", error) || error) {
      return false;
    }
  }
  return true;
}

std::optional<AgentCniProblems> check_agent_flags(const std::string& body,
                                                  const std::vector<ContainerNetwork>& networks) {
  const auto document = network::parse_object(body);
  const boost::json::value* const flags = document ? document->if_contains("flags") : nullptr;
  if (flags == nullptr || !flags->is_object()) return std::nullopt;
  const std::string containerizers = string_member(flags->get_object(), "containerizers");
  const std::string config_dir = string_member(flags->get_object(), "network_cni_config_dir");
  const std::string plugins_dir = string_member(flags->get_object(), "network_cni_plugins_dir");
  const std::string consequence = ", so its tasks cannot join ";
  const std::string restart =
      "restart the Mesos agent with the options that `muster network install` prints";
  const bool lacks_options = config_dir.empty() || plugins_dir.empty();
  if (networks.empty()) {
    // Apache Mesos does not need the options, but the flags do not identify the fork.
    if (!lacks_options || !containerizers.contains("docker")) return AgentCniProblems{};
    return AgentCniProblems{{"if the local Mesos agent is Clusterd, all of its Docker tasks fail",
                             "give it --network_cni_config_dir and --network_cni_plugins_dir, even "
                             "with empty directories"}};
  }
  const auto installed = muster_cni_networks(config_dir);
  // Docker needs no CNI file, but Clusterd's executor aborts if a file's plugin is missing.
  const bool needs_files = containerizers != "docker";
  if (!needs_files && (!installed || installed->empty())) return AgentCniProblems{};
  if (lacks_options) {
    return AgentCniProblems{
        {"the local Mesos agent runs without --network_cni_config_dir or "
         "--network_cni_plugins_dir" +
             consequence + "overlay networks",
         restart}};
  }
  AgentCniProblems problems;
  if (lacks_muster_cni(plugins_dir)) {
    problems.push_back({"muster-cni is not in the local Mesos agent's --network_cni_plugins_dir (" +
                            plugins_dir + ')' + consequence + "overlay networks",
                        restart});
  }
  for (const ContainerNetwork& network : networks) {
    if (!needs_files || !installed || installed->contains(network.name)) continue;
    problems.push_back({"the local Mesos agent's --network_cni_config_dir (" + config_dir +
                            ") has no muster-cni configuration named " + network.name +
                            consequence + "that network",
                        "run: muster network install --folder " + config_dir});
  }
  return problems;
}

asio::awaitable<AgentCniResult> query_agent_flags(std::optional<mesos::AgentPollerOptions> options,
                                                  std::vector<ContainerNetwork> networks,
                                                  asio::thread_pool* workers) {
  if (!options) co_return NoAgentFlags{};
  const auto executor = co_await asio::this_coro::executor;
  Resolver resolver{executor};
  auto addresses = co_await resolver.resolve(options->agent.host, kAgentFlagsTimeout);
  if (!addresses) co_return NoAgentFlags{};
  prometheus::Registry unexported;  // a node without an agent has no errors to count
  http::AskMetrics metrics{
      unexported, {.who = "agent", .log = "Mesos agent", .problems = "errors", .expiry = "expiry"}};
  http::Asker asker{executor,        *workers,
                    options->access, {kAgentFlagsTimeout, kAgentFlagsTimeout},
                    metrics,         mesos::agent_advice()};
  http::TlsAliasClient alias_client{asker};
  http::HttpRequest request;
  request.target = "/flags";
  request.authorization = http::authorization(options->access);
  const http::Url& url = options->agent;
  auto asking = options->implied_tls
                    ? alias_client.ask({url, *addresses, options->host_name}, std::move(request))
                    : asker.try_ask(url, *addresses, std::move(request));
  auto response = co_await std::move(asking);
  if (!response) {
    const bool is_stopped = response.error().cause == http::Failure::Cause::unreachable;
    co_return NoAgentFlags{is_stopped ? "" : response.error().text};
  }
  const auto failed = [&response](const std::string& reason) {
    return NoAgentFlags{http::sentence(response->session.url(), reason)};
  };
  if (const unsigned status = response->head.status; status != 200) {
    const std::string advice = "; check mesos.agent_username and its permission to view flags";
    co_return failed("status " + std::to_string(status) +
                     (http::is_auth_failure(status) ? advice : ""));
  }
  std::string body;
  const std::string error = co_await http::read_answer(response->session, response->head, body,
                                                       {kMaxAgentFlagsBytes, kAgentFlagsTimeout});
  if (!error.empty()) co_return failed(error);
  auto checking = on_worker<std::optional<AgentCniProblems>>(
      *workers, [&body, &networks] { return check_agent_flags(body, networks); });
  auto problems = co_await std::move(checking);
  if (!problems) co_return failed("the response has no flags");
  co_return *std::move(problems);
}

}  // namespace

asio::awaitable<AgentCniResult> check_agent_cni(std::optional<mesos::AgentPollerOptions> agent,
                                                std::vector<ContainerNetwork> networks,
                                                asio::thread_pool& workers) {
  return query_agent_flags(std::move(agent), std::move(networks), &workers);
}

}  // namespace muster::host
