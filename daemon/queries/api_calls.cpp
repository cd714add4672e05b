// `/v1/calls`: who calls whom, on all nodes.

#include <string_view>
#include <utility>

#include <boost/asio/awaitable.hpp>

#include "daemon/gossip/cluster_query.hpp"
#include "daemon/http/api_parts.hpp"
#include "daemon/queries/node_calls.hpp"

namespace muster::daemon {
namespace {

/// Several viewers of the status page are one question.
constexpr Duration kFresh{2'000};
/// A busy node may have to read for some time.
constexpr Duration kPatience{3'000};

HttpResponse nobody(std::string_view wanted, const std::string& hint) {
  return as_text("no app, VIP or caller is named \"" + std::string{wanted} + '"' +
                     (hint.empty() ? "" : "; did you mean " + hint + '?') + '\n',
                 404);
}

HttpResponse tell(const std::vector<NodeSaid>& said, const CallNames& names,
                  const std::string& wanted) {
  CallTable table;
  json::array unheard;
  for (const NodeSaid& node : said) {
    if (node.said == Said::answer) {
      table.add(node.at, node.text);
    } else if (node.status != MemberStatus::left) {
      unheard.push_back(json::object{{"node", node.at}, {"why", why_not(node)}});
    }
  }
  Meant meant;
  if (!wanted.empty()) {
    meant = table.find(wanted, names);
    if (meant.names.empty()) return nobody(wanted, meant.hint);
  }
  json::object out = table.json(names, meant.names);
  out.emplace("unheard", std::move(unheard));
  return as_json(out);
}

boost::asio::awaitable<Answer> ask_all(ApiSources from, std::string wanted) {
  // A variable: GCC 12 destroys an aggregate twice that is made within co_await.
  Questions::Question question{.topic = std::string{NodeCalls::kTopic},
                               .about = {},
                               .most = kMostOfNode,
                               .patience = kPatience,
                               .fresh = kFresh};
  const Questions::Outcome said = co_await from.questions.ask(std::move(question));
  auto names = from.calls.names();
  if (names == nullptr)
    co_return Answer{
        [] { return as_text("the service map is still loading; retry the request\n", 503); }};
  co_return Answer{[said, names = std::move(names), wanted = std::move(wanted)] {
                     return tell(*said, *names, wanted);
                   },
                   Cost::listing};
}

}  // namespace

void answer_calls(const ApiSources& from) {
  from.questions.add(std::string{NodeCalls::kTopic},
                     [from](const std::string&, Questions::Reply reply) {
                       from.calls.answer(from, std::move(reply));
                     });
}

Answer calls_answer(const ApiSources& from, const HttpRequest& request) {
  const auto parameter = request.query.find("app");
  std::string wanted = parameter == request.query.end() ? std::string{} : parameter->second;
  return metrics::work_after([from, wanted = std::move(wanted)] { return ask_all(from, wanted); });
}

}  // namespace muster::daemon
