#include "base/io/exceptions.hpp"

#include <cstdlib>
#include <mutex>
#include <spdlog/spdlog.h>
#include <string>
#include <typeinfo>

#include <boost/asio/error.hpp>
#include <boost/core/demangle.hpp>
#include <boost/system/system_error.hpp>

#include "base/io/log_once.hpp"

namespace muster {
namespace {

std::string describe_exception(const std::exception_ptr& failure) {
  if (!failure) return "call of std::terminate";
  try {
    std::rethrow_exception(failure);
  } catch (const std::exception& error) {
    return "exception " + boost::core::demangle(typeid(error).name()) + ": " + error.what();
  } catch (...) {
    return "exception of an unknown type";
  }
}

}  // namespace

bool is_unexpected(const std::exception_ptr& failure) {
  if (!failure) return false;
  try {
    std::rethrow_exception(failure);
  } catch (const boost::system::system_error& error) {
    return error.code() != boost::asio::error::operation_aborted;
  } catch (...) {
    return true;
  }
}

void abort_with(const std::exception_ptr& failure) {
  try {
    spdlog::critical("aborting after an unexpected {}; please report this bug",
                     describe_exception(failure));
  } catch (const std::bad_alloc&) {
    spdlog::critical("aborting: out of memory");
  }
  spdlog::default_logger_raw()->flush();
  std::abort();
}

void log_uncaught_exceptions() {
  std::set_terminate([] { abort_with(std::current_exception()); });
}

void log_isolated(std::string_view description, const std::exception_ptr& failure) {
  if (!is_unexpected(failure)) return;
  static std::mutex mutex;
  static LogOnce log;
  const std::scoped_lock lock{mutex};
  log.warn(std::string{description} + " failed with an unexpected " + describe_exception(failure) +
           "; please report this bug");
}

}  // namespace muster
