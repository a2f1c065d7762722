namespace KvStore.Analysis.Common;

/// <summary>An expected failure that aborts a run. It is reported to the user without a stack trace.</summary>
/// <param name="message">One line that describes the failure and, where possible, how to fix it.</param>
public sealed class AnalysisException(string message, Exception? inner = null) : Exception(message, inner);
