#pragma once

#include <string>

#include <boost/asio/awaitable.hpp>

#include "base/result.hpp"

namespace boost::asio {
class thread_pool;
}

namespace muster::http {

/// The first line of a file that holds a password or token. Blocks on the disk. The error is a
/// message, which never quotes the file's content.
Result<std::string, std::string> read_secret(const std::string& file);

/// The same on a worker. Before each connection: a token may be replaced while we run.
boost::asio::awaitable<Result<std::string, std::string>> read_secret(
    boost::asio::thread_pool& workers, std::string file);

/// What is said where that fails: nothing but this is lost.
inline std::string not_renewed(const std::string& file, const std::string& error) {
  return "cannot read " + file + ": " + error + "; the previous value stays in use";
}

}  // namespace muster::http
