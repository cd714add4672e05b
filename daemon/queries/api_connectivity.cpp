// `/v1/connectivity`: every node tries every other, a VIP and its name. `muster connectivity` shows
// which path fails, and what to open.

#include <algorithm>
#include <map>
#include <sstream>
#include <utility>

#include "daemon/gossip/cluster_query.hpp"
#include "daemon/gossip/mesh.hpp"
#include "daemon/http/api_parts.hpp"
#include "daemon/queries/connectivity_probe.hpp"
#include "daemon/queries/failed_checks.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kReach = "reach";
constexpr const char* kHere = "here";  // answered by all that hear it
constexpr std::string_view kZone = ".l4lb.thisdcos.directory";
constexpr Duration kReachPatience{9'000};
constexpr Duration kHearPatience{2'000};
constexpr std::size_t kMaxPaths = std::size_t{64} * 1024;
constexpr std::size_t kMaxHere = 100;
/// Others that one node tries. Where there are more, each takes those that follow it, so that every
/// node is tried by as many.
constexpr std::size_t kMostTried = 250;

/// A VIP that a task behind it should answer at; empty: there is none with a name.
std::string sound_vip(const ApiSources& from) {
  for (const auto& [key, task] : from.cluster.view().tasks()) {
    if (task->host_down || backend_weight(*task).value_or(0) == 0) continue;
    for (const TaskPort& port : task->ports) {
      for (const VipLabel& label : port.vips) {
        const auto* name = std::get_if<VipName>(&label.host);
        if (name == nullptr || label.protocol != Protocol::tcp || port.endpoints.empty()) continue;
        return name->str() + ':' + std::to_string(label.port.number());
      }
    }
  }
  return {};
}

/// Those that this node tries: the next ones after it by id, the dead too.
std::vector<const Member*> tried_by(const std::vector<Member>& members, const NodeId& self) {
  std::vector<const Member*> out;
  const auto own = std::ranges::find(members, self, &Member::id);
  const auto place = static_cast<std::size_t>(own - members.begin());
  for (std::size_t i = 1; i < members.size() && out.size() < kMostTried; ++i) {
    const Member& member = members[(place + i) % members.size()];
    if (member.status != MemberStatus::left && !member.endpoints.empty()) out.push_back(&member);
  }
  return out;
}

ToReach to_reach(const ApiSources& from, const std::string& vip) {
  ToReach out;
  if (from.mesh != nullptr) {
    const auto members = from.mesh->members();
    for (const Member* member : tried_by(*members, from.mesh->self())) {
      out.nodes.push_back(member->endpoints.front());
    }
  }
  // Only what is a VIP here: nobody sends this node elsewhere.
  const std::size_t colon = vip.rfind(':');
  if (colon == std::string::npos) return out;
  const auto port = Port::parse(std::string_view{vip}.substr(colon + 1));
  const auto known = from.cluster.view().vips().get(VipName{vip.substr(0, colon)});
  if (!port || known == nullptr || !(known->v4 || known->v6)) return out;
  out.vip = Endpoint{known->v4 ? *known->v4 : *known->v6, *port};
  out.name = vip.substr(0, colon) + std::string{kZone};
  return out;
}

/// Has the others say that they are there: `udp ADDRESS why`, a line for each that does not.
void hear_others(const ApiSources& from, Reached done) {
  if (from.mesh == nullptr) return done("");
  const auto members = from.mesh->members();
  std::map<NodeId, std::string> at;
  std::vector<NodeId> asked;
  std::string down;
  for (const Member* member : tried_by(*members, from.mesh->self())) {
    const std::string address = member->endpoints.front().address.to_string();
    if (member->status != MemberStatus::alive) {
      down += "udp " + address + " is marked down by gossip\n";
    } else if (answers_questions(*member)) {
      at.emplace(member->id, address);
      asked.push_back(member->id);
    }
  }
  from.mesh->ask(std::move(asked), kHere, kMaxHere, kHearPatience,
                 [at = std::move(at), down = std::move(down),
                  done = std::move(done)](const std::vector<gossip::NodeReply>& replies) {
                   std::string silent = down;
                   for (const gossip::NodeReply& reply : replies) {
                     if (reply.heard != gossip::Heard::silence) continue;
                     silent += "udp " + at.at(reply.node) + " timed out\n";
                   }
                   done(std::move(silent));
                 });
}

void add_paths(const NodeSaid& node, const std::string& vip, std::vector<FailedCheck>& out) {
  std::istringstream lines{node.text};
  for (std::string what; lines >> what;) {
    FailedCheck path{.from = node.at, .what = what, .to = vip, .why = {}};
    if (what == "tcp" || what == "udp") lines >> path.to;
    std::getline(lines >> std::ws, path.why);
    out.push_back(std::move(path));
  }
}

Answer shown(const std::string& vip, const std::vector<NodeSaid>& said,
             const std::vector<Member>& members) {
  std::vector<FailedCheck> paths;
  std::size_t tried = 0;
  std::string self = "this node";
  for (const NodeSaid& node : said) {
    if (node.self) self = node.at;
  }
  for (const NodeSaid& node : said) {
    if (node.said == Said::answer) {
      ++tried;
      add_paths(node, vip, paths);
    } else if (node.status != MemberStatus::left) {
      paths.push_back({.from = self, .what = "answer", .to = node.at, .why = why_not(node)});
    }
  }
  json::array failed;
  for (const FailedCheck& path : explain_failures(paths, members)) {
    failed.push_back(json::object{{"from", path.from},
                                  {"to", path.to},
                                  {"what", path.what},
                                  {"why", path.why},
                                  {"remedy", path.remedy}});
  }
  return [out = json::object{{"good", paths.empty()},
                             {"nodes", tried},
                             {"tries", kMostTried},
                             {"vip", vip},
                             {"failed", std::move(failed)}}] { return as_json(out); };
}

boost::asio::awaitable<Answer> ask_connectivity(Questions& questions, const Mesh* mesh,
                                                std::string vip) {
  Questions::Question question{.topic = kReach,
                               .about = vip,
                               .most = kMaxPaths,
                               .patience = kReachPatience,
                               .fresh = ReachTester::kFresh};
  const Questions::Outcome said = co_await questions.ask(std::move(question));
  if (mesh == nullptr) co_return shown(vip, *said, {});
  co_return shown(vip, *said, *mesh->members());
}

}  // namespace

void answer_reach(const ApiSources& from) {
  from.questions.add(kHere, [](const std::string&, const Questions::Reply& reply) { reply(""); });
  const auto attempt = [from](const std::string& vip, Reached done) {
    try_to_reach(from.control, to_reach(from, vip), [from, done](std::string failed) {
      hear_others(from, [done, failed](const std::string& silent) { done(failed + silent); });
    });
  };
  from.questions.add(kReach, [attempt, tester = std::make_shared<ReachTester>()](
                                 const std::string& vip, const Questions::Reply& reply) {
    tester->run([&](Reached done) { attempt(vip, std::move(done)); },
                [reply](std::string failed) { reply(std::move(failed)); });
  });
}

Answer connectivity_answer(const ApiSources& from) {
  return metrics::work_after(
      [&questions = from.questions, mesh = from.mesh, vip = sound_vip(from)] {
        return ask_connectivity(questions, mesh, vip);
      });
}

}  // namespace muster::daemon
