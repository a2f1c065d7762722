using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>How one run of a handler has ended. The default value means that the handler returned.</summary>
/// <param name="Interruption">Why the handler has to run again, if it has to.</param>
/// <param name="Failure">The exception with which the command fails, if it does.</param>
internal readonly record struct RunResult(Interruption? Interruption = null, Exception? Failure = null);
