#pragma once

#include <string>

#include <boost/asio/awaitable.hpp>

#include "base/result.hpp"

namespace boost::asio {
class thread_pool;
}

namespace muster::http {

/// The first line of a file that holds a password or token. Blocks on the disk. Errors: those of
/// read_file(); no_message_available: the line is empty.
Result<std::string> read_secret(const std::string& file);

/// The same on a worker. Before each connection: a token may be replaced while we run.
boost::asio::awaitable<Result<std::string>> read_secret(boost::asio::thread_pool& workers,
                                                        std::string file);

/// What is said where that fails: nothing but this is lost.
inline std::string not_renewed(const std::string& file, const ErrorCode& error) {
  return "cannot read " + file + ": " + error.message() + "; the previous value stays in use";
}

}  // namespace muster::http
