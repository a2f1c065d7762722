namespace KvStore.Node.Redis;

/// <summary>What a <see cref="CommandLog"/> measures.</summary>
internal enum CommandLogKind
{
    /// <summary>The <see cref="CommandTimes.Total"/> in microseconds.</summary>
    Slow,

    /// <summary>The bytes of the request.</summary>
    LargeRequest,

    /// <summary>The bytes of the reply.</summary>
    LargeReply,
}
