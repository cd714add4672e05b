#include "base/io/http/secret.hpp"

#include <cstddef>
#include <utility>

#include "base/file_text.hpp"
#include "base/io/state_file.hpp"
#include "base/io/worker.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::http {
namespace {

constexpr std::size_t kMaxSecretFile = std::size_t{64} * 1024;

}  // namespace

Result<std::string, std::string> read_secret(const std::string& file) {
  using boost::system::in_place_error;
  const auto octets = read_file(file, kMaxSecretFile);
  if (!octets) return {in_place_error, octets.error().message()};
  const auto text = text_of_file({reinterpret_cast<const char*>(octets->data()), octets->size()});
  if (!text) return {in_place_error, text.error()};
  std::string_view secret = text->substr(0, text->find('\n'));
  if (secret.ends_with('\r')) secret.remove_suffix(1);
  if (secret.empty()) return {in_place_error, "expected the secret on the first line"};
  return {boost::system::in_place_value, secret};
}

boost::asio::awaitable<Result<std::string, std::string>> read_secret(
    boost::asio::thread_pool& workers, std::string file) {
  auto read = [file = std::move(file)] { return read_secret(file); };
  auto reading = on_worker<Result<std::string, std::string>>(workers, std::move(read));
  co_return co_await std::move(reading);
}

}  // namespace muster::http
