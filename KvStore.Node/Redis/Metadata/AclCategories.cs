namespace KvStore.Node.Redis;

/// <summary>
/// The ACL categories of Redis, which a rule such as <c>+@read</c> refers to. Clients see each member's name in lower
/// case.
/// </summary>
[Flags]
internal enum AclCategories
{
    None = 0,
    Keyspace = 1 << 0,
    Read = 1 << 1,
    Write = 1 << 2,
    Set = 1 << 3,
    SortedSet = 1 << 4,
    List = 1 << 5,
    Hash = 1 << 6,
    String = 1 << 7,
    Array = 1 << 8,
    Bitmap = 1 << 9,
    HyperLogLog = 1 << 10,
    Geo = 1 << 11,
    Stream = 1 << 12,
    PubSub = 1 << 13,
    Admin = 1 << 14,
    Fast = 1 << 15,
    Slow = 1 << 16,
    Blocking = 1 << 17,
    Dangerous = 1 << 18,
    Connection = 1 << 19,
    Transaction = 1 << 20,
    Scripting = 1 << 21,
}
