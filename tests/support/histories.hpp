#pragma once

#include <string>
#include <vector>

#include <boost/json/value.hpp>

/// Reads the recordings of a real Marathon. tests/fixtures/marathon-live/README.md has the format.
namespace muster::testing {

/// Returns one value per line of tests/fixtures/marathon-live/<name>.jsonl.gz. Throws if the file
/// is missing or damaged.
std::vector<boost::json::value> read_marathon_recording(const std::string& name);

/// Returns the lines of a history, such as "stuck-rollback", in the order of their times.
std::vector<boost::json::value> read_history(const std::string& name);

/// Returns the names of all histories, sorted.
std::vector<std::string> history_names();

}  // namespace muster::testing
