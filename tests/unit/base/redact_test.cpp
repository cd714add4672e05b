#include "base/redact.hpp"

#include <algorithm>
#include <array>
#include <format>
#include <random>
#include <string>

#include <doctest/doctest.h>

#include "tests/support/seeds.hpp"

namespace muster {
namespace {

struct Redaction {
  std::string text;
  std::string redacted;
};

std::string as_json(std::string_view text, bool escapes_slashes) {
  std::string json = std::format("{:?}", text);  // the same as JSON for the generated characters
  for (std::size_t at = 0; escapes_slashes && (at = json.find('/', at)) != std::string::npos;
       at += 2) {
    json.insert(at, "\\");
  }
  return json;
}

/// Builds a message with secrets, and the text that must remain of it.
class MessageGenerator {
 public:
  explicit MessageGenerator(std::uint64_t seed) : random_{seed} {}

  Redaction generate() {
    for (std::size_t parts = 1 + random_() % 5; parts > 0; --parts) {
      keep(pick({"Failed to fetch ", "exit status 1: ", "mail ops@example.org\n", "why? ", ""}));
      if (random_() % 4 == 0) {
        add_named_value();
      } else {
        add_url();
      }
      keep(pick({" ", "\n", "\t", " and "}));
    }
    return message_;
  }

 private:
  std::string pick(std::initializer_list<const char*> choices) {
    return choices.begin()[random_() % choices.size()];
  }
  /// Starts and ends with a letter, because punctuation there can belong to the sentence.
  std::string secret(std::string_view alphabet) {
    std::string text = "S";
    for (std::size_t size = random_() % 30; size > 0; --size) {
      text += alphabet[random_() % alphabet.size()];
    }
    return text + "Z";
  }
  void keep(const std::string& text) {
    message_.text += text;
    message_.redacted += text;
  }
  void hide(const std::string& text) {
    message_.text += text;
    message_.redacted += kRedacted;
  }

  void add_url() {
    constexpr std::array<std::array<const char*, 2>, 5> kBrackets{
        {{"", ""}, {"'", "':"}, {"\"", "\","}, {"(", ")."}, {"<", ">"}}};
    const auto& [open, close] = kBrackets[random_() % kBrackets.size()];
    keep(open + pick({"https://", "zk://", "git+ssh://", "s3a://"}));
    if (random_() % 3 != 0) {
      // With both `@` and `/` in a password, nobody can tell where the host starts.
      hide(pick({"", "ci:", "me@example.org:"}) + secret("ab12%!$&'()*+,;=:@#"));
      keep("@");
    } else if (random_() % 2 == 0) {
      hide("ci:" + secret("ab12/?#\"\\<+="));
      keep("@");
    }
    keep(pick({"repo.example.org", "10.0.0.1:8443", "[fd00::1]:80", "auth:5000"}));
    keep(pick({"", "/", "/app.tgz", "/@scope/a.tgz", "/app@sha256:12ab"}));
    if (random_() % 2 == 0) {
      keep("?");
      hide(secret("ab12%&=/+:,;.?@()#"));
    }
    keep(close);
  }

  void add_named_value() {
    keep(pick({"password", "DB_PASSWORD", "--token", "AWS_SECRET_ACCESS_KEY"}));
    const std::string quote = pick({"", "\"", "'"});
    keep(pick({"=", ": ", " = "}) + quote);
    hide(secret(quote.empty() ? "ab12+/=-_" : "ab12 ,;&="));
    keep(quote.empty() ? " " : quote);  // in JSON, a line break does not end the value
  }

  std::mt19937_64 random_;
  Redaction message_;
};

TEST_SUITE_BEGIN("base/redact");

TEST_CASE("the credentials of one URL are masked, even if it is invalid") {
  const Redaction rows[] = {
      {"zk://mesos:s3@a/mesos", "zk://***@a/mesos"},
      {"zk://me:a/b c\"@d@a,b/mesos", "zk://***@a,b/mesos"},
      {"https://t0ken@host", "https://***@host"},
      {"me:pa://ss@host:5050", "***@host:5050"},
      {"zk://a/mesos", "zk://a/mesos"},
      {"name@host:5050", "name@host:5050"},
      {"name@host", "name@host"},
      {"", ""},
  };
  for (const Redaction& row : rows) CHECK(mask_url_credentials(row.text) == row.redacted);
}

TEST_CASE("a message loses its secrets and keeps its cause") {
  const Redaction rows[] = {
      {"Failed to fetch 'https://ci:pw@repo.example.org/app.tgz': 401",
       "Failed to fetch 'https://***@repo.example.org/app.tgz': 401"},
      {"'https://b.example.org/a?name=UTF-8''a&sig=x'", "'https://b.example.org/a?***'"},
      {"s3://KEY:/a+b@bucket/a@b", "s3://***@bucket/a@b"},
      {"https://ci:1234567/8@host/", "https://***@host/"},
      {"http://proxy/get/https://ci:pw@host/a?b", "http://proxy/get/https://***@host/a?***"},
      {"Authorization: Bearer abc was rejected", "Authorization: *** was rejected"},
      {R"(https://CORP\ci:pw@repo/a.tgz)", "https://***@repo/a.tgz"},
      {R"(https://t0ken\x@repo/a)", "https://***@repo/a"},
      {R"(password=ab\tcd failed)", "password=*** failed"},
      {"/run/secrets/token: abc", "/run/secrets/token: ***"},
      {"run --db-password a,b --token 'c d' failed", "run --db-password *** --token '***' failed"},
      {R"(https://host/?token="abc")", R"(https://host/?***"***")"},
      {"invalid --token token: abc", "invalid --token *** ***"},
      {"password: hunter2 has expired", "password: *** has expired"},
      {R"({"password":"a\"b","user":"c"})", R"({"password":"***","user":"c"})"},
      {R"("{\"token\":\"a\\\"b\"} next")", R"("{\"token\":\"***\"} next")"},
  };
  for (const Redaction& row : rows) CHECK(redact_message(row.text) == row.redacted);
  for (const char* const harmless :
       {"manifest for example/auth:1.2 not found", "--password-file /etc/a --token --help",
        "password:", "token=", "Is http://host/a? Yes", "expected http://host:port, got a@b",
        R"(["http://host:80","a@b"])", "zk://a:2181,b:2181/mesos@x", "file:///a@b", "://"}) {
    CHECK(redact_message(harmless) == harmless);
  }
}

TEST_CASE("generated messages lose exactly their secrets, also as JSON") {
  testing::for_each_seed(2'000, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    const Redaction message = MessageGenerator{seed}.generate();
    CAPTURE(message.text);
    REQUIRE(redact_message(message.text) == message.redacted);
    REQUIRE(redact_message(message.redacted) == message.redacted);
    const bool escapes_slashes = seed % 2 == 0;
    REQUIRE(redact_message(as_json(message.text, escapes_slashes)) ==
            as_json(message.redacted, escapes_slashes));
  });
}

TEST_CASE("redaction of arbitrary text only replaces parts of it") {
  constexpr auto kPieces = std::to_array<std::string_view>(
      {"://", ":", "/", "\\", "@", "?", "'", "\"", " ", "=", "[", "n", "1", "token", "Basic"});
  testing::for_each_seed(5'000, [&](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    std::mt19937_64 random{seed};
    std::string text;
    for (std::size_t size = random() % 16; size > 0; --size) {
      text += kPieces[random() % kPieces.size()];
    }
    for (const std::string& result : {mask_url_credentials(text), redact_message(text),
                                      redact_message(text, SecretExtent::line)}) {
      std::size_t at = 0;
      const bool is_subsequence = std::ranges::all_of(
          result, [&](char c) { return c == '*' || (at = text.find(c, at) + 1) != 0; });
      REQUIRE_MESSAGE(is_subsequence, text);
    }
  });
}

TEST_SUITE_END();

}  // namespace
}  // namespace muster
