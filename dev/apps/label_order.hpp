#pragma once

#include <vector>

#include "dev/apps/app.hpp"

namespace muster::dev {

/// Returns the labels in the order in which Marathon reports them. It keeps the order of up to
/// four labels, and stores more in a hash map of Scala 2.13.
std::vector<Label> in_marathon_order(std::vector<Label> labels);

}  // namespace muster::dev
