namespace KvStore.Node.Redis;

/// <summary>The kinds of subscription. Each kind has its own namespace of channel names.</summary>
internal enum ChannelKind
{
    /// <summary>A channel of <c>SUBSCRIBE</c>.</summary>
    Plain,

    /// <summary>A pattern of <c>PSUBSCRIBE</c>.</summary>
    Pattern,

    /// <summary>A shard channel of <c>SSUBSCRIBE</c>.</summary>
    Sharded,

    /// <summary>The command feed of <c>MONITOR</c>, whose channels <see cref="MonitorFeed"/> names.</summary>
    Monitor,
}
