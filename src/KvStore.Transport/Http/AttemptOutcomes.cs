namespace KvStore.Transport;

/// <summary>The values of the header <see cref="ApiHeaders.AttemptOutcome"/>.</summary>
public static class AttemptOutcomes
{
    /// <summary>The response takes the earlier attempts into account.</summary>
    public const string Recovered = "recovered";

    /// <summary>The write is logged, but the node cannot commit it.</summary>
    public const string InDoubt = "in-doubt";

    /// <summary>The receipt of an earlier attempt may be among the compacted entries.</summary>
    public const string LogCompacted = "log-compacted";
}
