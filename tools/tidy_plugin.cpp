// A clang-tidy plugin that keeps all checks out of system headers. tools/tidy builds and loads it.
//
// clang-tidy 19 runs its checks on every declaration of Boost and the standard library, and then
// discards the findings. That takes most of its time.

#include <clang-tidy/ClangTidyCheck.h>
#include <clang-tidy/ClangTidyModule.h>
#include <clang-tidy/ClangTidyModuleRegistry.h>
#include <vector>

namespace {

using clang::ast_matchers::MatchFinder;

class SkipSystemHeaders : public clang::tidy::ClangTidyCheck {
 public:
  using ClangTidyCheck::ClangTidyCheck;

  void registerMatchers(MatchFinder* finder) override {
    finder->addMatcher(clang::ast_matchers::translationUnitDecl(), this);
  }

  /// Runs before the traversal enters the translation unit, so the scope applies to all checks.
  void check(const MatchFinder::MatchResult& result) override {
    std::vector<clang::Decl*> scope;
    for (clang::Decl* declaration : result.Context->getTranslationUnitDecl()->decls()) {
      const auto location = result.SourceManager->getExpansionLoc(declaration->getLocation());
      if (location.isValid() && !result.SourceManager->isInSystemHeader(location)) {
        scope.push_back(declaration);
      }
    }
    result.Context->setTraversalScope(scope);
  }
};

class Module : public clang::tidy::ClangTidyModule {
 public:
  void addCheckFactories(clang::tidy::ClangTidyCheckFactories& factories) override {
    factories.registerCheck<SkipSystemHeaders>("muster-skip-system-headers");
  }
};

const clang::tidy::ClangTidyModuleRegistry::Add<Module> kRegistration{"muster", "muster's module"};

}  // namespace
