using KvStore.Resp.Rdb;
using KvStore.Storage;
using KvStore.Storage.Types;

namespace KvStore.Cli.Import;

/// <summary>Makes a value that is too long for one <c>RESTORE</c> by many commands.</summary>
internal static class LongValue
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

        var (name, parts, bytes) = (Word(NameOf(value.Kind)), new List<ReadOnlyMemory<byte>>(), 0L);
        foreach (var element in value.Elements)
        {
            parts.AddRange(value.Kind switch
            {
                ValueKind.Hash => [element.Name, element.Value],
                ValueKind.SortedSet => [Word(Score.Format(element.Score)), element.Name],
                _ => [element.Name],
            });
            bytes += element.Name.Length + element.Value.Length;
            if (parts.Count >= PartsMax || bytes > BytesMax)
            {
                yield return [name, key, .. parts];
                (parts, bytes) = ([], 0);
            }
        }

        if (parts.Count > 0)
        {
            yield return [name, key, .. parts];
        }

        foreach (var field in value.Elements.Where(field => field.EndsAtMs > 0))
        {
            yield return [Word("HPEXPIREAT"), key, Word(field.EndsAtMs), Word("FIELDS"), Word(1), field.Name];
        }
    }

    /// <summary>The command that tells how many elements a value has.</summary>
    public static string CounterOf(ValueKind kind) => kind switch
    {
        ValueKind.List => "LLEN",
        ValueKind.Set => "SCARD",
        ValueKind.SortedSet => "ZCARD",
        ValueKind.Hash => "HLEN",
        ValueKind.Stream => "XLEN",
        _ => "STRLEN",
    };

    private static string NameOf(ValueKind kind) => kind switch
    {
        ValueKind.List => "RPUSH",
        ValueKind.Set => "SADD",
        ValueKind.SortedSet => "ZADD",
        ValueKind.Hash => "HSET",
        _ => "SET",
    };

    private static IEnumerable<ReadOnlyMemory<byte>[]> CommandsFor(ReadOnlyMemory<byte> key, RdbStream stream)
    {
        foreach (var (id, entry) in stream.Entries)
        {
            yield return [Word("XADD"), key, Word(id), .. entry.Parts.Select(part => part.Memory)];
        }

        foreach (var group in stream.Groups)
        {
            var lastId = StreamId.Read(group.State.LastId.Span);
            yield return
            [
                Word("XGROUP"), Word("CREATE"), key, group.Name, Word(lastId), Word("MKSTREAM"),
                Word("ENTRIESREAD"), Word(group.State.Read),
            ];
            foreach (var (consumer, _) in group.Consumers)
            {
                yield return [Word("XGROUP"), Word("CREATECONSUMER"), key, group.Name, consumer];
            }

            foreach (var (id, given) in group.Given)
            {
                yield return
                [
                    Word("XCLAIM"), key, group.Name, given.Consumer.Memory, Word(0), Word(id), Word("TIME"), Word(given.GivenMs),
                    Word("RETRYCOUNT"), Word(given.TimesGiven), Word("FORCE"), Word("JUSTID"),
                ];
            }
        }

        yield return [Word("XSETID"), key, Word(stream.LastId)];
    }

    private static ReadOnlyMemory<byte> Word(object word) =>
        Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{word}"));
}
