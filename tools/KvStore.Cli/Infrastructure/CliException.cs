namespace KvStore.Cli.Infrastructure;

/// <summary>An expected failure. Its message tells the operator what went wrong and what to do.</summary>
internal sealed class CliException(string message, Exception? innerException = null)
    : Exception(message, innerException);
