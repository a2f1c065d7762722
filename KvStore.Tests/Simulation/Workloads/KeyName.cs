using KvStore.Node.Http;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// How the models name a client's key: <c>2/k</c> is the key <c>k</c> of database 2, and plain <c>k</c> is in database
/// 0. Each character stands for one byte, so ordinal order is byte order.
/// </summary>
internal static class KeyName
{
    /// <summary>The number of databases that the models use.</summary>
    public const int DatabaseCount = 3;

    /// <summary>Keys that are empty, or start with a byte that has a meaning in the state machine.</summary>
    public static readonly string[] BinaryKeys = ["", "\0k", "\u00F5", "\u00F6\0\0\0\u0001k0", "\u00FEk", "\u00FF"];

    public static string Create(int database, string key) => database == 0 ? key : $"{database}/{key}";

    public static string Create(DatabaseKey key) => Create(key.Database, ToText(key.Key.Span));

    public static DatabaseKey Parse(string name) => name is [var digit and >= '1' and <= '9', '/', .. var key]
        ? new DatabaseKey(digit - '0', ToBytes(key))
        : new DatabaseKey(0, ToBytes(name));

    public static byte[] ToBytes(string text) => Encoding.Latin1.GetBytes(text);

    public static string ToText(ReadOnlySpan<byte> bytes) => Encoding.Latin1.GetString(bytes);

    /// <summary>Returns the database with which a database is swapped, and to which its keys are moved.</summary>
    public static int GetNextDatabase(int database) => (database + 1) % DatabaseCount;

    /// <summary>Selects the database of a key, and returns the key's bytes.</summary>
    public static byte[] Select(Transaction txn, string name)
    {
        var (database, key) = Parse(name);
        txn.Select(database);
        return key.ToArray();
    }

    /// <summary>Reads a key in a transaction of its own. The position is the version that HTTP clients see.</summary>
    public static ReadResult Read(KeySource source, string name, long nowMs)
    {
        var txn = new Transaction(source);
        txn.Begin(nowMs);
        return Precondition.WithVersion(txn, txn.Read(Select(txn, name)));
    }
}
