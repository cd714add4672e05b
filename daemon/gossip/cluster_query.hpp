#pragma once

// What nodes ask each other: what somebody wants to know now, of every node.
//
// A question has a topic and what it is about. The part of the daemon that can answer for its node
// says so once, and whoever wants to know asks all nodes, this one included:
//
//     questions.add("calls", [&](const std::string& about, Questions::Reply reply) {
//       reply(what_this_node_knows(about));  // here, or later from any thread
//     });
//     Questions::Question question{.topic = "calls", .about = "web"};
//     const Questions::Outcome said = co_await questions.ask(std::move(question));
//
// (Not in one line: GCC 12 frees twice what braces make inside a co_await.)
//
// An HTTP answer that needs others' is metrics::work_after() of such a coroutine, as in
// api_arrived.cpp. Clients that wait for it take no place from /metrics and the status page.
//
// - It costs nothing while nobody asks. A question and a short answer are one datagram each, sealed
//   as all of gossip is, and nodes work without a further port.
// - Each answer has a bound, `most`, and the whole a limit, `patience`: then those that have said
//   nothing are told as silent.
// - Nodes of an earlier release are told as too old. So is one that does not know the topic: a new
//   question needs no new version of anything.
// - Any node can ask, and so can anybody who has the cluster's key. An answer holds nothing that a
//   node's HTTP port would not tell, and answering changes nothing.
// - What it takes to answer is the answerer's to bound: every node may ask at the same time.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/member.hpp"
#include "base/time.hpp"

namespace muster::daemon {

class Mesh;

/// Of what Member::metadata has of a node's abilities (kAbilitiesKey): it answers questions.
inline constexpr std::string_view kAnswersQuestions = "questions";

/// What came of a question to one node.
enum class Said : std::uint8_t {
  answer,
  nothing,   // in the time there was
  too_old,   // it runs a release that does not know the question
  too_long,  // more than was asked for
  down,      // it is not alive, and was not asked
  busy,      // it was not asked either: this node asks too much already
};

struct NodeSaid {
  NodeId node;
  std::string at = {};  // its address, by which people know it
  bool self = false;
  MemberStatus status = MemberStatus::alive;
  Said said = Said::nothing;
  std::string text = {};
};
/// Whether a member's release answers questions at all.
bool answers_questions(const Member&);

/// Why there is no answer, in words that follow the node's address; empty: there is one.
std::string why_not(const NodeSaid&);

/// Control thread only.
class Questions {
 public:
  /// Takes the answer, or nothing if the question is not understood.
  using Reply = std::function<void(std::optional<std::string>)>;
  using Answerer = std::function<void(const std::string& about, Reply reply)>;
  struct Question {
    std::string topic;                          // one word
    std::string about = {};                     // with the topic, 999 octets at most
    std::size_t most = std::size_t{64} * 1024;  // of one node's answer; gossip::kMaxAnswer at most
    Duration patience{2'000};
    /// What was said to the same question so long ago is as good: for who asks again and again.
    Duration fresh{0};
  };
  /// By address. Never null.
  using Outcome = std::shared_ptr<const std::vector<NodeSaid>>;

  explicit Questions(boost::asio::any_io_executor control);
  ~Questions();
  Questions(const Questions&) = delete;
  Questions& operator=(const Questions&) = delete;

  void add(std::string topic, Answerer answerer);
  /// The others; without it this node is alone. Before they are there.
  void ask_by(Mesh& mesh);
  /// All nodes that are known, the dead too, each with what it said.
  boost::asio::awaitable<Outcome> ask(Question question);
  /// What another node asks.
  void hear(const std::string& question, Reply reply) const;

 private:
  struct Round;
  std::shared_ptr<Round> begin(const Question& question, const std::string& text);

  boost::asio::any_io_executor control_;
  Mesh* mesh_ = nullptr;
  std::map<std::string, Answerer, std::less<>> answerers_;
  std::map<std::string, std::shared_ptr<Round>> rounds_;  // the last of each question
};

}  // namespace muster::daemon
