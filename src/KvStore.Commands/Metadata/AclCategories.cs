namespace KvStore.Commands;

/// <summary>
/// The ACL categories of Redis, which a rule such as <c>+@read</c> refers to. Clients see each member's name in lower
/// case.
/// </summary>
[Flags]
public enum AclCategories
{
    /// <summary>No category.</summary>
    None = 0,

    /// <summary>Commands on keys or databases, whatever the type of the values.</summary>
    Keyspace = 1 << 0,

    /// <summary>Commands that read keys.</summary>
    Read = 1 << 1,

    /// <summary>Commands that may modify keys.</summary>
    Write = 1 << 2,

    /// <summary>Commands on sets.</summary>
    Set = 1 << 3,

    /// <summary>Commands on sorted sets.</summary>
    SortedSet = 1 << 4,

    /// <summary>Commands on lists.</summary>
    List = 1 << 5,

    /// <summary>Commands on hashes.</summary>
    Hash = 1 << 6,

    /// <summary>Commands on strings.</summary>
    String = 1 << 7,

    /// <summary>Commands on Redis's arrays. None is implemented, but a rule may name the category.</summary>
    Array = 1 << 8,

    /// <summary>Commands on the bits of a string.</summary>
    Bitmap = 1 << 9,

    /// <summary>Commands on HyperLogLogs.</summary>
    HyperLogLog = 1 << 10,

    /// <summary>Commands on geospatial indexes.</summary>
    Geo = 1 << 11,

    /// <summary>Commands on streams.</summary>
    Stream = 1 << 12,

    /// <summary>Commands that publish or subscribe.</summary>
    PubSub = 1 << 13,

    /// <summary>Commands for operators, which applications do not need.</summary>
    Admin = 1 << 14,

    /// <summary>Commands that are declared <see cref="CommandFlags.Fast"/>.</summary>
    Fast = 1 << 15,

    /// <summary>All commands that are not in <see cref="Fast"/>.</summary>
    Slow = 1 << 16,

    /// <summary>Commands that may block the client.</summary>
    Blocking = 1 << 17,

    /// <summary>Commands that can harm the server or reveal much about it, such as <c>FLUSHALL</c>.</summary>
    Dangerous = 1 << 18,

    /// <summary>Commands that act on a client's connection.</summary>
    Connection = 1 << 19,

    /// <summary><c>MULTI</c>, <c>EXEC</c>, <c>WATCH</c> and their relatives.</summary>
    Transaction = 1 << 20,

    /// <summary>Commands that run or manage scripts and functions.</summary>
    Scripting = 1 << 21,

    /// <summary>Commands on JSON documents.</summary>
    Json = 1 << 22,

    /// <summary>Commands on search indexes.</summary>
    Search = 1 << 23,
}
