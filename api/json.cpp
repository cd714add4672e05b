#include "api/json.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <string_view>
#include <type_traits>
#include <variant>

#include <boost/describe/members.hpp>
#include <boost/json/value_stack.hpp>

#include "api/app.hpp"
#include "api/cluster.hpp"
#include "api/control.hpp"
#include "api/edge.hpp"
#include "api/json_text.hpp"
#include "api/networks.hpp"
#include "api/policy.hpp"
#include "api/queries.hpp"
#include "api/reports.hpp"
#include "api/status.hpp"

// Boost.JSON's value_to() is not used, because it rejects objects with missing or unknown keys.
namespace muster::api {
namespace {

namespace json = boost::json;

template <class T>
using Members = boost::describe::describe_members<T, boost::describe::mod_public>;

/// Whether the listed members initialize all of T and leave no member over.
template <class T, class... Member>
constexpr bool kListsAllMembers = requires(T value) {
  T{value.*Member::pointer...};
}
&&!requires(T value) {
  T{value.*Member::pointer..., {}};
};

/// A trailing underscore lets a member stand for a key that is a C++ keyword.
constexpr std::string_view key_of(std::string_view member) {
  return member.ends_with('_') ? member.substr(0, member.size() - 1) : member;
}

/// The values of these keys change constantly, which does not count as a change of a list.
constexpr std::array<std::string_view, 10> kUnhashedKeys{
    "connections", "sessions", "open_sessions",       "responses", "connect_errors",
    "retries",     "serial",   "last_reload_seconds", "more",      "health_reason"};

/// Builds a tree of values from the calls that JsonText turns into text.
class JsonTree {
 public:
  explicit JsonTree(const json::storage_ptr& storage) { stack_.reset(storage); }

  void open(char /*bracket*/) {
    ++sizes_.back();
    sizes_.push_back(0);
  }
  void close(char bracket) {
    if (bracket == ']') stack_.push_array(sizes_.back());
    if (bracket == '}') stack_.push_object(sizes_.back());
    sizes_.pop_back();
  }
  void key(std::string_view name) { stack_.push_key(name); }
  void plain_key(std::string_view name) { key(name); }
  void text(std::string_view value) { next().push_string(value); }
  void number(std::int64_t value) { next().push_int64(value); }
  void number(std::uint64_t value) { next().push_uint64(value); }
  void number(double value) { next().push_double(value); }
  void boolean(bool value) { next().push_bool(value); }
  void null() { next().push_null(); }
  static void write_unhashed(const auto& write) { write(); }
  json::value take() { return stack_.release(); }

 private:
  json::value_stack& next() {
    ++sizes_.back();
    return stack_;
  }

  json::value_stack stack_;
  std::vector<std::size_t> sizes_{0};  // of the open arrays and objects
};

/// A class, so that its overloads can call each other regardless of their order.
template <class Output>
struct Writer {
  void write(bool value) { out.boolean(value); }
  void write(std::int64_t value) { out.number(value); }
  void write(std::uint64_t value) { out.number(value); }
  void write(double value) { out.number(value); }
  void write(const std::string& value) { out.text(value); }

  void write(const std::variant<Strings, std::string>& value) {
    if (const auto* list = std::get_if<Strings>(&value)) return write(*list);
    write(std::get<std::string>(value));
  }

  void write(const std::map<std::string, std::uint64_t>& counts) {
    out.open('{');
    for (const auto& [key, count] : counts) {
      out.key(key);
      write(count);
    }
    out.close('}');
  }

  template <class T>
  void write(const std::optional<T>& value) {
    if (value) return write(*value);
    out.null();
  }

  template <class T>
  void write(const std::vector<T>& items) {
    out.open('[');
    for (const T& item : items) write(item);
    out.close(']');
  }

  template <class T>
  void write(const T& value) {
    out.open('{');
    write_members(value, Members<T>{});
    out.close('}');
  }

  template <class T, template <class...> class List, class... Member>
  void write_members(const T& value, List<Member...>) {
    static_assert(kListsAllMembers<T, Member...>, "BOOST_DESCRIBE_STRUCT must list every member");
    (write_described<Member>(value), ...);
  }

  template <class Member, class T>
  void write_described(const T& value) {
    constexpr std::string_view kKey = key_of(Member::name);
    if constexpr (std::ranges::contains(kUnhashedKeys, kKey)) {
      out.write_unhashed([&] { write_member(kKey, value.*Member::pointer); });
    } else {
      write_member(kKey, value.*Member::pointer);
    }
  }

  template <class T>
  void write_member(std::string_view key, const T& value) {
    out.plain_key(key);
    write(value);
  }

  template <class T>
  void write_member(std::string_view key, const Omittable<T>& value) {
    if (value.has_value()) write_member(key, *value);
  }

  Output& out;
};

/// Each read() returns false, and leaves `out` unchanged, if the JSON value has the wrong type.
struct Reader {
  static bool read(const json::value& in, bool& out) {
    if (in.is_bool()) out = in.get_bool();
    return in.is_bool();
  }

  static bool read(const json::value& in, std::string& out) {
    if (in.is_string()) out = in.get_string();
    return in.is_string();
  }

  static bool read(const json::value& in, std::variant<Strings, std::string>& out) {
    if (in.is_string()) return read(in, out.emplace<std::string>());
    return in.is_array() && read(in, out.emplace<Strings>());
  }

  static bool read(const json::value& in, std::map<std::string, std::uint64_t>& out) {
    if (!in.is_object()) return false;
    for (const auto& [key, value] : in.get_object()) {
      if (std::uint64_t count = 0; read(value, count)) out.emplace(key, count);
    }
    return true;
  }

  template <class T>
  static bool read(const json::value& in, std::optional<T>& out) {
    if (T value{}; read(in, value)) out = std::move(value);
    return out.has_value() || in.is_null();
  }

  template <class T>
  static bool read(const json::value& in, Omittable<T>& out) {
    if (T value{}; read(in, value)) out = std::move(value);
    return out.has_value();
  }

  template <class T>
  static bool read(const json::value& in, std::vector<T>& out) {
    if (!in.is_array()) return false;
    out = std::vector<T>(in.get_array().size());
    std::size_t count = 0;
    for (const json::value& item : in.get_array()) count += read(item, out[count]) ? 1U : 0U;
    while (out.size() > count) out.pop_back();
    return true;
  }

  template <class T>
  static bool read(const json::value& in, T& out) {
    if constexpr (std::is_arithmetic_v<T>) {
      json::error_code error;
      const T number = in.to_number<T>(error);
      if (!error) out = number;
      return !error;
    } else {
      if (in.is_object()) read_members(in.get_object(), out, Members<T>{});
      return in.is_object();
    }
  }

  template <class T, template <class...> class List, class... Member>
  static void read_members(const json::object& in, T& out, List<Member...>) {
    (read_member(in, Member::name, out.*Member::pointer), ...);
  }

  template <class T>
  static void read_member(const json::object& in, const char* name, T& out) {
    if (const json::value* const value = in.if_contains(key_of(name))) read(*value, out);
  }
};

}  // namespace

template <class Document>
json::value to_json(const Document& document, const json::storage_ptr& storage) {
  JsonTree tree{storage};
  Writer<JsonTree>{tree}.write(document);
  return tree.take();
}

template <class Document>
JsonText& JsonText::add(const Document& document) {
  Writer<JsonText>{*this}.write(document);
  return *this;
}

template <class Document>
Document from_json(const json::value& json) {
  Document document{};
  Reader::read(json, document);
  return document;
}

// NOLINTBEGIN(bugprone-macro-parentheses): the argument is a type
#define MUSTER_WRITE(Document) \
  template json::value to_json(const Document&, const json::storage_ptr&)
#define MUSTER_READ_WRITE(Document) \
  MUSTER_WRITE(Document);           \
  template Document from_json(const json::value&)
#define MUSTER_SERVE(Document) \
  MUSTER_READ_WRITE(Document); \
  template JsonText& JsonText::add(const Document&)
// NOLINTEND(bugprone-macro-parentheses)

MUSTER_SERVE(App);
MUSTER_READ_WRITE(AppPart);
MUSTER_READ_WRITE(Diagnosis);
MUSTER_SERVE(Apps);
MUSTER_SERVE(Calls);
MUSTER_SERVE(Changes);
MUSTER_SERVE(Connections);
MUSTER_SERVE(Connectivity);
MUSTER_READ_WRITE(ControlRequest);
MUSTER_READ_WRITE(ControlResult);
MUSTER_READ_WRITE(Drain);
MUSTER_SERVE(Edge);
MUSTER_READ_WRITE(Keys);
MUSTER_SERVE(Networks);
MUSTER_SERVE(Nodes);
MUSTER_SERVE(Policy);
MUSTER_SERVE(PolicyVerdicts);
MUSTER_SERVE(Records);
MUSTER_READ_WRITE(Reload);
MUSTER_SERVE(Rollout);
MUSTER_SERVE(Status);
MUSTER_SERVE(Task);
MUSTER_READ_WRITE(Tasks);
MUSTER_SERVE(Vip);
MUSTER_SERVE(VipReports);
MUSTER_SERVE(VipCountsList);
MUSTER_READ_WRITE(Vips);
MUSTER_WRITE(CheckReport);
MUSTER_WRITE(Comparison);
MUSTER_WRITE(Resolution);
MUSTER_WRITE(SetupReport);
MUSTER_WRITE(TopSample);
MUSTER_WRITE(Trace);
MUSTER_WRITE(Version);
MUSTER_WRITE(WaitTimeout);

}  // namespace muster::api
