using KvStore.Node.Execution;
using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>What to do with a dequeued command, as determined by admission and validation.</summary>
internal abstract record Verdict
{
    /// <summary>Append the command's writes or settings to the log.</summary>
    public sealed record Append : Singleton<Append>;

    /// <summary>Wait for the existing entry that has the command's idempotency key.</summary>
    public sealed record Duplicate(long Index) : Verdict;

    /// <summary>Block the command until one of its keys receives a value.</summary>
    public sealed record Block : Singleton<Block>;

    /// <summary>Execute the command on a worker thread, because it needs the disk or is too slow.</summary>
    public sealed record Offload : Singleton<Offload>;

    /// <summary>Hold the command, and decide again once its reason may be gone or its deadline has passed.</summary>
    public sealed record Wait(WaitReason Reason) : Verdict;

    /// <summary>Complete the command without logging it, so it never takes effect (Accurate Outcomes).</summary>
    /// <param name="ReadIndex">The index that must be committed for the result to be correct, if any.</param>
    public sealed record Respond(WriteResult Result, long? ReadIndex = null) : Verdict;

    /// <summary>A verdict without data, whose one instance saves an allocation per command.</summary>
    public abstract record Singleton<T> : Verdict
        where T : Verdict, new()
    {
        public static readonly Verdict Instance = new T();
    }
}
