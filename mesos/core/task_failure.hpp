#pragma once

#include <string>

namespace muster::mesos {

struct TaskFailure {
  std::string app;     // the app's ID
  std::string task;    // the task's ID
  std::string status;  // its last state, with the message of Mesos
};

}  // namespace muster::mesos
