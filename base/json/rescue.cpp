#include "base/json/rescue.hpp"

#include <algorithm>
#include <simdjson.h>
#include <utility>

#include "base/hex.hpp"
#include "base/json/scan.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"

namespace muster {
namespace {

// The deepest value that muster reads, an address in a task status, is at level 9.
constexpr unsigned kMaxDepth = 16;
constexpr std::size_t kMaxScalar = 400;  // longer than any valid number

/// Parses the UTF-16 code unit of the `\uXXXX` escape at the start of `text`.
std::optional<unsigned> parse_code_unit(std::string_view text) noexcept {
  if (text.size() < 6 || text[0] != '\\' || text[1] != 'u') return std::nullopt;
  return parse_number<unsigned>(text.substr(2, 4), 16);
}

struct Escape {
  std::size_t size;
  bool valid;
};

/// Measures and validates the escape sequence at the start of `text`.
Escape parse_escape(std::string_view text) noexcept {
  const auto unit = parse_code_unit(text);
  if (!unit) {
    constexpr std::string_view kShort = "\"\\/bfnrt";
    const bool valid = text.size() > 1 && kShort.contains(text[1]);
    return {valid ? 2U : 1U, valid};
  }
  if (*unit < 0xD800 || *unit > 0xDFFF) return {6, true};
  const auto other = parse_code_unit(text.substr(6));
  const bool pair = *unit < 0xDC00 && other && *other >= 0xDC00 && *other <= 0xDFFF;
  return {pair ? 12U : 6U, pair};
}

class JsonRepairer {
 public:
  explicit JsonRepairer(std::size_t max_part) : max_part_{max_part} {}

  /// Appends the repaired value. Returns false, and appends nothing, if it cannot be repaired.
  bool value(std::string_view json, unsigned depth) {
    if (depth > 0 && json.size() > max_part_) return false;
    const std::size_t before = out_.size();
    JsonScan scan{json};
    const char first = scan.peek();
    const bool valid = first == '{'   ? depth < kMaxDepth && object(scan, depth)
                       : first == '[' ? depth < kMaxDepth && array(scan, depth)
                       : first == '"' ? text(scan.skip())
                                      : scalar(scan.skip());
    if (!valid) out_.resize(before);
    return valid;
  }

  std::string take() && { return std::move(out_); }

 private:
  bool object(JsonScan& scan, unsigned depth) {
    out_ += '{';
    scan.object([&](std::string_view key) {
      const std::size_t before = out_.size();
      if (out_.back() != '{') out_ += ',';
      append_string(key);
      out_ += ':';
      if (!value(scan.skip(), depth + 1)) out_.resize(before);
    });
    out_ += '}';
    return scan.ok();
  }

  bool array(JsonScan& scan, unsigned depth) {
    out_ += '[';
    scan.array([&] {
      if (out_.back() != '[') out_ += ',';
      if (!value(scan.skip(), depth + 1)) out_ += "null";
    });
    out_ += ']';
    return scan.ok();
  }

  bool text(std::string_view quoted) {
    if (quoted.size() < 2) return false;
    append_string(quoted.substr(1, quoted.size() - 2));
    return true;
  }

  void append_string(std::string_view raw) {
    const std::string valid = to_utf8(raw);
    std::string_view rest = valid;
    out_ += '"';
    while (!rest.empty()) {
      const auto byte = static_cast<unsigned char>(rest.front());
      std::size_t size = 1;
      if (byte == '\\') {
        const Escape escape = parse_escape(rest);
        size = escape.size;
        out_ += escape.valid ? rest.substr(0, size) : "\\ufffd";
      } else if (byte < 0x20) {
        out_ += "\\u00" + to_hex(byte);
      } else {
        out_ += rest.front();
      }
      rest.remove_prefix(size);
    }
    out_ += '"';
  }

  /// Lets simdjson validate the value, since it also rejects numbers beyond 64 bits.
  bool scalar(std::string_view token) {
    if (token.empty() || token.size() > kMaxScalar) return false;
    if (parser_.parse(token.data(), token.size()).error() != simdjson::SUCCESS) return false;
    out_ += token;
    return true;
  }

  const std::size_t max_part_;
  std::string out_;
  simdjson::dom::parser parser_;
};

}  // namespace

std::optional<std::string> rescue_json(std::string_view json, std::size_t max_part) {
  JsonRepairer repairer{max_part};
  if (!repairer.value(json, 0)) return std::nullopt;
  return std::move(repairer).take();
}

bool has_surrogate(std::string_view json) noexcept {
  for (std::size_t at = json.find('\\'); at != std::string_view::npos;
       at = json.find('\\', at + 2)) {
    const std::string_view escape = json.substr(at, 4);  // \uD8… to \uDF…, in either case
    if (escape.size() == 4 && escape[1] == 'u' && (escape[2] | 0x20) == 'd' && escape[3] >= '8') {
      return true;
    }
  }
  return false;
}

}  // namespace muster
