namespace KvStore.SystemTests.Crash;

/// <summary>The operations of a linearizability history.</summary>
internal enum OperationKind
{
    Read,
    Write,
    CompareAndSet,
    Increment,
}

/// <summary>One operation in a linearizability history, with its result.</summary>
/// <param name="Value">The value that was written, read or reached by an increment; null for a missing key.</param>
/// <param name="Expected">The value that a compare-and-set requires.</param>
/// <param name="InvokedAt">When the request was sent, on a logical clock that all clients share.</param>
/// <param name="CompletedAt">When the response arrived, on the same clock; null if the outcome is unknown.</param>
/// <param name="ConditionFailed">Whether a compare-and-set found a different value.</param>
internal sealed record Operation(
    string Key,
    OperationKind Kind,
    string? Value,
    string? Expected,
    long InvokedAt,
    long? CompletedAt,
    bool ConditionFailed = false)
{
    /// <summary>Applies the operation to a model of the key.</summary>
    /// <returns>Whether the recorded result is possible when the key holds <paramref name="before"/>.</returns>
    public bool TryApply(string? before, out string? after)
    {
        switch (Kind)
        {
            case OperationKind.Read:
                after = before;
                return before == Value;
            case OperationKind.Write:
                after = Value;
                return true;
            case OperationKind.CompareAndSet:
                after = ConditionFailed ? before : Value;
                return ConditionFailed != (before == Expected);
            default:
                after = int.TryParse(before, CultureInfo.InvariantCulture, out var count) ? $"{count + 1}" : "1";
                return CompletedAt is null || Value == after;
        }
    }
}
