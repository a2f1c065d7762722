namespace KvStore.Node.Redis.PubSub;

/// <summary>The channel names of keyspace notifications.</summary>
internal static class KeyspaceChannel
{
    /// <summary>
    /// Returns whether a channel or pattern explicitly names keyspace notifications. A general pattern such as <c>*</c>
    /// does not, and so does not receive them.
    /// </summary>
    public static bool HasKeyspacePrefix(ReadOnlySpan<byte> name) => name.StartsWith("__key"u8);

    /// <summary>Returns the channel that carries the events of one key.</summary>
    public static byte[] ForKey(ReadOnlySpan<byte> key) => [.. "__keyspace@0__:"u8, .. key];

    /// <summary>Returns the channel that carries the keys that one kind of event affects.</summary>
    public static byte[] ForEvent(ReadOnlySpan<byte> eventName) => [.. "__keyevent@0__:"u8, .. eventName];
}
