namespace KvStore.Node.Redis;

/// <summary>What a <see cref="CommandLog"/> measures.</summary>
internal enum CommandLogKind
{
    /// <summary>
    /// The duration in microseconds. It excludes the time that a command spends blocked, and the time that a write
    /// spends being persisted and replicated.
    /// </summary>
    Slow,

    /// <summary>The bytes of the request.</summary>
    LargeRequest,

    /// <summary>The bytes of the reply.</summary>
    LargeReply,
}
