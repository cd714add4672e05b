// muster's clang-tidy checks. tools/tidy builds and loads this plugin.

#include <clang-tidy/ClangTidyCheck.h>
#include <clang-tidy/ClangTidyModule.h>
#include <clang-tidy/ClangTidyModuleRegistry.h>
#include <clang/AST/ExprCXX.h>
#include <clang/AST/StmtCXX.h>
#include <vector>

namespace {

using clang::ast_matchers::MatchFinder;

/// Keeps all checks out of system headers. clang-tidy 19 runs its checks on every declaration of
/// Boost and the standard library, and then discards the findings. That takes most of its time.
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

/// Returns the parts of a statement that run with it. They exclude the body of a lambda.
std::vector<const clang::Stmt*> parts_of(const clang::Stmt& statement) {
  if (const auto* await = llvm::dyn_cast<clang::CoawaitExpr>(&statement)) {
    return {await->getOperand()};
  }
  if (const auto* lambda = llvm::dyn_cast<clang::LambdaExpr>(&statement)) {
    return {lambda->capture_init_begin(), lambda->capture_init_end()};
  }
  if (const auto* argument = llvm::dyn_cast<clang::CXXDefaultArgExpr>(&statement)) {
    return {argument->getExpr()};
  }
  return {statement.child_begin(), statement.child_end()};
}

bool contains_await(const clang::Stmt* statement) {
  return statement != nullptr && (llvm::isa<clang::CoawaitExpr>(statement) ||
                                  llvm::any_of(parts_of(*statement), contains_await));
}

/// Returns true for an aggregate, a lambda or a ?: that creates an object with a destructor.
bool is_unsafe_temporary(const clang::Stmt* statement) {
  if (!llvm::isa<clang::InitListExpr, clang::CXXParenListInitExpr, clang::LambdaExpr,
                 clang::AbstractConditionalOperator>(statement)) {
    return false;
  }
  const auto* list = llvm::dyn_cast<clang::InitListExpr>(statement);
  const auto& expression = *llvm::cast<clang::Expr>(statement);
  if (expression.isInstantiationDependent() || !expression.isPRValue()) return false;
  if (list != nullptr && list->isSemanticForm() && list->isTransparent()) return false;
  return expression.getType().isDestructedType() == clang::QualType::DK_cxx_destructor;
}

bool contains_unsafe_temporary(const clang::Stmt* statement) {
  return statement != nullptr && (is_unsafe_temporary(statement) ||
                                  llvm::any_of(parts_of(*statement), contains_unsafe_temporary));
}

/// Finds the expressions with co_await in which GCC 12 destroys an object twice.
class AwaitTemporaries : public clang::tidy::ClangTidyCheck {
 public:
  using ClangTidyCheck::ClangTidyCheck;

  void registerMatchers(MatchFinder* finder) override {
    finder->addMatcher(clang::ast_matchers::coroutineBodyStmt().bind("coroutine"), this);
  }

  void check(const MatchFinder::MatchResult& result) override {
    check_statement(result.Nodes.getNodeAs<clang::CoroutineBodyStmt>("coroutine")->getBody(),
                    *result.SourceManager);
  }

 private:
  /// Prints each finding directly, because tools/tidy filters out the diagnostics of older files.
  static void check_statement(const clang::Stmt* statement, const clang::SourceManager& sources) {
    if (statement == nullptr) return;
    if (!llvm::isa<clang::Expr>(statement)) {
      for (const clang::Stmt* child : statement->children()) check_statement(child, sources);
    } else if (contains_await(statement) && contains_unsafe_temporary(statement)) {
      llvm::outs() << sources.getExpansionLoc(statement->getBeginLoc()).printToString(sources)
                   << ": error: GCC 12 miscompiles this co_await, because its expression creates "
                      "an aggregate, a lambda or a ?: result that has a destructor. Store that "
                      "object or the awaitable in a variable first [muster-await-temporaries]\n";
    }
  }
};

class Module : public clang::tidy::ClangTidyModule {
 public:
  void addCheckFactories(clang::tidy::ClangTidyCheckFactories& factories) override {
    factories.registerCheck<SkipSystemHeaders>("muster-skip-system-headers");
    factories.registerCheck<AwaitTemporaries>("muster-await-temporaries");
  }
};

const clang::tidy::ClangTidyModuleRegistry::Add<Module> kRegistration{"muster", "muster's module"};

}  // namespace
