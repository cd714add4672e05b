#include "daemon/gossip/cluster_query.hpp"

#include <algorithm>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/token.hpp"
#include "daemon/gossip/mesh.hpp"
#include "daemon/marathon/marathons.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;

constexpr Duration kForgetRound{10'000};

Said said_of(gossip::Heard heard) {
  switch (heard) {
    case gossip::Heard::answer:
      return Said::answer;
    case gossip::Heard::silence:
      return Said::nothing;
    case gossip::Heard::unknown:
      return Said::too_old;
    case gossip::Heard::too_long:
      return Said::too_long;
  }
  return Said::nothing;
}

}  // namespace

bool answers_questions(const Member& member) {
  const auto can = member.metadata.find(std::string{kAbilitiesKey});
  return can != member.metadata.end() && can->second.find(kAnswersQuestions) != std::string::npos;
}

std::string why_not(const NodeSaid& node) {
  switch (node.said) {
    case Said::answer:
      return "";
    case Said::nothing:
      return "did not respond";
    case Said::too_old:
      return "runs a muster version that does not support this query";
    case Said::too_long:
      return "exceeded the response size limit";
    case Said::down:
      return node.status == MemberStatus::left          ? "was stopped"
             : node.status == MemberStatus::daemon_down ? "has an unreachable daemon"
                                                        : "is down";
    case Said::busy:
      return "was not queried because too many queries are in progress";
  }
  return "";
}

/// One question to all nodes. Outlives who asked: answers may still be on their way.
struct Questions::Round {
  explicit Round(const asio::any_io_executor& control)
      : done{control, asio::steady_timer::time_point::max()} {}
  asio::steady_timer done;
  TimePoint began = Clock::now();
  std::size_t open = 0;  // answers, the others' as one
  std::vector<NodeSaid> said;
  Outcome outcome;

  NodeSaid* find(const NodeId& id) {
    const auto found = std::ranges::find(said, id, &NodeSaid::node);
    return found == said.end() ? nullptr : &*found;
  }
  void end_one() {
    if (--open > 0) return;
    std::ranges::sort(said, {}, [](const NodeSaid& one) {
      return std::pair{IpAddress::parse(one.at), one.node};
    });
    outcome = std::make_shared<const std::vector<NodeSaid>>(std::move(said));
    done.cancel();
  }
};

Questions::Questions(asio::any_io_executor control) : control_{std::move(control)} {}
Questions::~Questions() = default;

void Questions::add(std::string topic, Answerer answerer) {
  answerers_.emplace(std::move(topic), std::move(answerer));
}

void Questions::ask_by(Mesh& mesh) {
  mesh_ = &mesh;
  mesh.on_question(
      [this](const std::string& question, Reply reply) { hear(question, std::move(reply)); });
}

void Questions::hear(const std::string& question, Reply reply) const {
  const std::size_t end = std::min(question.find(' '), question.size());
  const auto found = answerers_.find(std::string_view{question}.substr(0, end));
  if (found == answerers_.end()) return reply(std::nullopt);
  found->second(end == question.size() ? "" : question.substr(end + 1), std::move(reply));
}

std::shared_ptr<Questions::Round> Questions::begin(const Question& question,
                                                   const std::string& text) {
  auto round = std::make_shared<Round>(control_);
  const NodeId self = mesh_ == nullptr ? NodeId{} : mesh_->self();
  round->said.push_back({.node = self, .at = "this node", .self = true});
  std::vector<NodeId> asked;
  const auto members =
      mesh_ == nullptr ? std::make_shared<const std::vector<Member>>() : mesh_->members();
  for (const Member& member : *members) {
    NodeSaid* own = member.id == self ? &round->said.front() : nullptr;
    NodeSaid& node = own != nullptr ? *own : round->said.emplace_back();
    node.node = member.id;
    if (!member.endpoints.empty()) node.at = member.endpoints.front().address.to_string();
    if (own != nullptr) continue;
    node.status = member.status;
    const bool alive = member.status == MemberStatus::alive;
    node.said = !alive ? Said::down : !answers_questions(member) ? Said::too_old : Said::nothing;
    if (node.said == Said::nothing) asked.push_back(member.id);
  }
  round->open = asked.empty() ? 1 : 2;
  hear(text,
       [round, self, most = question.most, control = control_](std::optional<std::string> own) {
         asio::post(control, [round, self, most, own = std::move(own)]() mutable {
           NodeSaid& node = *round->find(self);
           node.said = !own ? Said::too_old : own->size() > most ? Said::too_long : Said::answer;
           if (node.said == Said::answer) node.text = std::move(*own);
           round->end_one();
         });
       });
  if (asked.empty()) return round;
  mesh_->ask(std::move(asked), text, question.most, question.patience,
             [round](std::vector<gossip::NodeReply> replies) {
               for (NodeSaid& node : round->said) {
                 if (replies.empty() && node.said == Said::nothing && !node.self) {
                   node.said = Said::busy;
                 }
               }
               for (gossip::NodeReply& reply : replies) {
                 NodeSaid* node = round->find(reply.node);
                 if (node == nullptr) continue;
                 node->said = said_of(reply.heard);
                 node->text = std::move(reply.text);
               }
               round->end_one();
             });
  return round;
}

asio::awaitable<Questions::Outcome> Questions::ask(Question question) {
  const std::string text =
      question.about.empty() ? question.topic : question.topic + ' ' + question.about;
  const TimePoint now = Clock::now();
  std::erase_if(rounds_, [now](const auto& entry) {
    return entry.second->outcome != nullptr && now - entry.second->began > kForgetRound;
  });
  std::shared_ptr<Round>& last = rounds_[text];
  if (last == nullptr || now - last->began >= question.fresh) last = begin(question, text);
  const std::shared_ptr<Round> round = last;
  while (round->outcome == nullptr) co_await round->done.async_wait(kToken);
  co_return round->outcome;
}

}  // namespace muster::daemon
