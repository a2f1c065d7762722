namespace KvStore.Storage;

/// <summary>
/// The value of Redis's <c>notify-keyspace-events</c>: classes of events, and the channels that carry them. The numbers
/// are stored, so they must never change. <see cref="KeyspaceEventSetting"/> has the letters.
/// </summary>
[Flags]
public enum KeyspaceEventFlags
{
    None = 0,

    Generic = 1 << 0,
    String = 1 << 1,
    List = 1 << 2,
    Set = 1 << 3,
    Hash = 1 << 4,
    SortedSet = 1 << 5,
    Expired = 1 << 6,
    Evicted = 1 << 7,
    Stream = 1 << 8,
    Module = 1 << 9,
    Array = 1 << 10,
    New = 1 << 11,
    Overwritten = 1 << 12,
    TypeChanged = 1 << 13,
    KeyMiss = 1 << 14,

    KeyspaceChannel = 1 << 20,
    KeyeventChannel = 1 << 21,
    SubkeyspaceChannel = 1 << 22,
    SubkeyeventChannel = 1 << 23,
    SubkeyspaceItemChannel = 1 << 24,
    SubkeyspaceEventChannel = 1 << 25,

    /// <summary>The classes for which the letter <c>A</c> stands.</summary>
    Common = Generic | String | List | Set | Hash | SortedSet | Expired | Evicted | Stream | Module | Array,

    /// <summary>The channels that name the hash fields that an event affects.</summary>
    FieldChannels = SubkeyspaceChannel | SubkeyeventChannel | SubkeyspaceItemChannel | SubkeyspaceEventChannel,

    Channels = KeyspaceChannel | KeyeventChannel | FieldChannels,
}
