namespace KvStore.Storage;

/// <summary>
/// The value of Redis's <c>notify-keyspace-events</c>: classes of events, and the channels that carry them. The numbers
/// are stored, so they must never change. <see cref="KeyspaceEventSetting"/> has the letters.
/// </summary>
[Flags]
public enum KeyspaceEventFlags
{
    /// <summary>No events.</summary>
    None = 0,

    /// <summary>Commands for any type, such as <c>DEL</c> and <c>EXPIRE</c> (<c>g</c>).</summary>
    Generic = 1 << 0,

    /// <summary>String commands (<c>$</c>).</summary>
    String = 1 << 1,

    /// <summary>List commands (<c>l</c>).</summary>
    List = 1 << 2,

    /// <summary>Set commands (<c>s</c>).</summary>
    Set = 1 << 3,

    /// <summary>Hash commands (<c>h</c>).</summary>
    Hash = 1 << 4,

    /// <summary>Sorted set commands (<c>z</c>).</summary>
    SortedSet = 1 << 5,

    /// <summary>Keys that expire (<c>x</c>).</summary>
    Expired = 1 << 6,

    /// <summary>Evictions (<c>e</c>).</summary>
    Evicted = 1 << 7,

    /// <summary>Stream commands (<c>t</c>).</summary>
    Stream = 1 << 8,

    /// <summary>JSON commands, which are a module's in Redis (<c>d</c>).</summary>
    Module = 1 << 9,

    /// <summary>Array commands (<c>a</c>). Accepted, but there are none.</summary>
    Array = 1 << 10,

    /// <summary>Keys that are created (<c>n</c>).</summary>
    New = 1 << 11,

    /// <summary>Keys whose whole value is replaced (<c>o</c>).</summary>
    Overwritten = 1 << 12,

    /// <summary>Keys whose type changes (<c>c</c>).</summary>
    TypeChanged = 1 << 13,

    /// <summary>Reads of missing keys (<c>m</c>).</summary>
    KeyMiss = 1 << 14,

    /// <summary>Publishes to the <c>__keyspace@</c> channels (<c>K</c>).</summary>
    KeyspaceChannel = 1 << 20,

    /// <summary>Publishes to the <c>__keyevent@</c> channels (<c>E</c>).</summary>
    KeyeventChannel = 1 << 21,

    /// <summary>Publishes to the <c>__subkeyspace@</c> channels (<c>S</c>).</summary>
    SubkeyspaceChannel = 1 << 22,

    /// <summary>Publishes to the <c>__subkeyevent@</c> channels (<c>T</c>).</summary>
    SubkeyeventChannel = 1 << 23,

    /// <summary>Publishes to the <c>__subkeyspaceitem@</c> channels (<c>I</c>).</summary>
    SubkeyspaceItemChannel = 1 << 24,

    /// <summary>Publishes to the <c>__subkeyspaceevent@</c> channels (<c>V</c>).</summary>
    SubkeyspaceEventChannel = 1 << 25,

    /// <summary>The classes for which the letter <c>A</c> stands.</summary>
    Common = Generic | String | List | Set | Hash | SortedSet | Expired | Evicted | Stream | Module | Array,

    /// <summary>The channels that name the hash fields that an event affects.</summary>
    FieldChannels = SubkeyspaceChannel | SubkeyeventChannel | SubkeyspaceItemChannel | SubkeyspaceEventChannel,

    /// <summary>All channels. Without one of them, no event is recorded.</summary>
    Channels = KeyspaceChannel | KeyeventChannel | FieldChannels,
}
