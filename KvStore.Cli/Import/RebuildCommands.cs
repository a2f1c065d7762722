using KvStore.Resp.Rdb;
using KvStore.Storage;
using KvStore.Storage.Types;

namespace KvStore.Cli.Import;

/// <summary>Makes a value that is too long for one <c>RESTORE</c> by many commands.</summary>
internal static class RebuildCommands
{
    private const int PartsMax = 1_000;
    private const int BytesMax = 4 << 20;

    /// <summary>What is wrong with a key that <see cref="IsTooLong"/>.</summary>
    public static string Refusal { get; } = $"it has a text or an element of more than {BytesMax} bytes";

    /// <summary>Whether not even a part of it fits into a request.</summary>
    public static bool IsTooLong(RdbKey key) => key is { Payload: null, Value: var value }
        && value?.Elements.Exists(element => Math.Max(element.Name.Length, element.Value.Length) > BytesMax) != false;

    /// <summary>The commands, each of which a node takes, if no element is too long.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>[]> CommandsFor(ReadOnlyMemory<byte> key, RdbValue value)
    {
        yield return [Word("DEL"), key];
        if (value.Stream is { } stream)
        {
            foreach (var command in CommandsFor(key, stream))
            {
                yield return command;
            }

            yield break;
        }

        var name = Word(NameOf(value.Type));
        var parts = new List<ReadOnlyMemory<byte>>();
        var bytes = 0L;
        foreach (var element in value.Elements)
        {
            parts.AddRange(value.Type switch
            {
                DataType.Hash => [element.Name, element.Value],
                DataType.SortedSet => [Word(Score.Format(element.Score)), element.Name],
                _ => [element.Name],
            });
            bytes += element.Name.Length + element.Value.Length;
            if (parts.Count >= PartsMax || bytes > BytesMax)
            {
                yield return [name, key, .. parts];
                parts = [];
                bytes = 0;
            }
        }

        if (parts.Count > 0)
        {
            yield return [name, key, .. parts];
        }

        foreach (var field in value.Elements.Where(field => field.ExpiresAtMs > 0))
        {
            yield return [Word("HPEXPIREAT"), key, Word(field.ExpiresAtMs), Word("FIELDS"), Word(1), field.Name];
        }
    }

    /// <summary>The command that tells how many elements a value has.</summary>
    public static string CounterOf(DataType kind) => kind switch
    {
        DataType.List => "LLEN",
        DataType.Set => "SCARD",
        DataType.SortedSet => "ZCARD",
        DataType.Hash => "HLEN",
        DataType.Stream => "XLEN",
        _ => "STRLEN",
    };

    private static string NameOf(DataType kind) => kind switch
    {
        DataType.List => "RPUSH",
        DataType.Set => "SADD",
        DataType.SortedSet => "ZADD",
        DataType.Hash => "HSET",
        _ => "SET",
    };

    private static IEnumerable<ReadOnlyMemory<byte>[]> CommandsFor(ReadOnlyMemory<byte> key, RdbStream stream)
    {
        foreach (var (id, entry) in stream.Entries)
        {
            yield return [Word("XADD"), key, Word(id), .. entry.FieldsAndValues.Select(part => part.Memory)];
        }

        foreach (var group in stream.Groups)
        {
            var lastId = StreamId.Read(group.State.LastDeliveredId.Span);
            yield return
            [
                Word("XGROUP"), Word("CREATE"), key, group.Name, Word(lastId), Word("MKSTREAM"),
                Word("ENTRIESREAD"), Word(group.State.EntriesRead),
            ];
            foreach (var (consumer, _) in group.Consumers)
            {
                yield return [Word("XGROUP"), Word("CREATECONSUMER"), key, group.Name, consumer];
            }

            foreach (var (id, given) in group.PendingEntries)
            {
                yield return
                [
                    Word("XCLAIM"), key, group.Name, given.Consumer.Memory, Word(0), Word(id), Word("TIME"),
                    Word(given.DeliveryTimeMs),
                    Word("RETRYCOUNT"), Word(given.DeliveryCount), Word("FORCE"), Word("JUSTID"),
                ];
            }
        }

        yield return [Word("XSETID"), key, Word(stream.LastId)];
    }

    private static ReadOnlyMemory<byte> Word(object word) =>
        Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{word}"));
}
