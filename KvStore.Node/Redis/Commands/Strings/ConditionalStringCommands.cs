using System.IO.Hashing;
using KvStore.Node.Redis.Commands.Keys;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Strings;

/// <summary>
/// What a string must be, or must not be, for a command to change it; a client may name its digest instead.
/// </summary>
internal readonly record struct ValueCondition(ReadOnlyMemory<byte> Expected, bool IsDigest, bool IsEqual)
{
    private const int DigestLength = 16;

    /// <summary>The one that stands at a place, if its argument follows.</summary>
    /// <exception cref="CommandException">That is no digest, and should be one.</exception>
    public static ValueCondition? Of(Arguments request, int index)
    {
        if (index + 1 >= request.Count)
        {
            return null;
        }

        var word = request.GetString(index).ToUpperInvariant();
        var expected = request[index + 1];
        CommandException.ThrowIf(
            word is "IFDEQ" or "IFDNE" && expected.Length != DigestLength,
            "ERR must be exactly 16 hexadecimal characters");
        return word is "IFEQ" or "IFNE" or "IFDEQ" or "IFDNE"
            ? new ValueCondition(expected, IsDigest: word[2] == 'D', IsEqual: word[^2] == 'E')
            : null;
    }

    /// <summary>Whether another one differs only in what it expects.</summary>
    public bool IsLike(in ValueCondition other) => (IsDigest, IsEqual) == (other.IsDigest, other.IsEqual);

    public static string DigestOf(ReadOnlyMemory<byte> value) => $"{XxHash3.HashToUInt64(value.Span):x16}";

    /// <param name="value">Null for none, which equals nothing.</param>
    public bool IsMet(ReadOnlyMemory<byte>? value) => IsEqual == (value is { } bytes
        && (IsDigest
            ? Ascii.EqualsIgnoreCase(Expected.Span, DigestOf(bytes))
            : Expected.Span.SequenceEqual(bytes.Span)));
}

/// <summary>The commands that change strings only if they are as the client thinks, or within bounds.</summary>
internal static class ConditionalStringCommands
{
    private static readonly string[] Ends = ["EX", "PX", "EXAT", "PXAT"];

    public static DataCommand[] All { get; } =
    [
        new("digest", 2, StringCommands.Reads, 1, (keys, request) =>
            StringCommands.Text(keys, request).Value is { } value ? ValueCondition.DigestOf(value) : Reply.Null),
        new("delex", -2, "write fast", 1, Delete),
        new("msetex", -4, "write denyoom movablekeys", 2, PutAll) { FirstKey = 2, KeyStep = 2 },
        new("increx", -2, StringCommands.Writes, 1, Add),
    ];

    private static Reply Delete(Transaction keys, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count is not (2 or 4), request);
        if (request.Count == 4)
        {
            var condition = ValueCondition.Of(request, 2)
                ?? throw new CommandException("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
            var old = keys.Read(request[1].Span);
            CommandException.ThrowIf(
                old.Type != DataType.String, "ERR Key should be of string type if conditions are specified");
            if (!condition.IsMet(old.Value))
            {
                return 0;
            }
        }

        return keys.Delete(request[1]) ? 1 : 0;
    }

    private static Reply PutAll(Transaction keys, Arguments request)
    {
        const string Uneven = "ERR wrong number of key-value pairs";
        var names = request.GetKeys(1, "ERR invalid numkeys value", Uneven, step: 2);
        var options =
            request.ParseOptions(2 + (2 * names.Length), "NX", "XX", "KEEPTTL", "EX 1", "PX 1", "EXAT 1", "PXAT 1");
        var endAt = FindEnd(options);
        var keepsEnd = options.Has("KEEPTTL");
        CommandException.ThrowIf((options.Has("NX") && options.Has("XX")) || (keepsEnd && endAt > 0));
        var endsAtMs = endAt > 0 ? ExpiryFormat.Of(request, endAt - 1)!.Value.Read(keys, request, endAt) : 0;
        if ((options.Has("NX") || options.Has("XX"))
            && names.Any(name => keys.Read(name.Span).Value is null == options.Has("XX")))
        {
            return 0;
        }

        for (var i = 0; i < names.Length; i++)
        {
            keys.Put(names[i], request[3 + (2 * i)], keepsEnd ? keys.Read(names[i].Span).ExpiresAtMs : endsAtMs);
        }

        return 1;
    }

    // Where the number stands that says when a value ends; 0 when there is none.
    private static int FindEnd(RequestOptions options)
    {
        var ends = Ends.Where(options.Has).ToList();
        CommandException.ThrowIf(ends.Count > 1);
        return ends.Count == 0 ? 0 : options.ArgumentIndex(ends[0]);
    }

    // Replies with the new number, and by how much it is greater.
    private static Reply Add(Transaction keys, Arguments request)
    {
        var options = request.ParseOptions(
            2, "BYINT 1", "BYFLOAT 1", "LBOUND 1", "UBOUND 1", "SATURATE", "PERSIST", "ENX", "EX 1", "PX 1", "EXAT 1",
            "PXAT 1");
        var isFraction = options.Has("BYFLOAT");
        var endAt = FindEnd(options);
        var stays = options.Has("PERSIST");
        CommandException.ThrowIf(
            options.All.DistinctBy(option => option.Word).Count() < options.All.Count
            || (isFraction && options.Has("BYINT"))
            || (stays && (endAt > 0 || options.Has("ENX"))));
        CommandException.ThrowIf(options.Has("ENX") && endAt == 0, "ERR ENX flag requires an expiration");
        var by = Number(options["BYINT"] ?? options["BYFLOAT"], "Increment") ?? 1;
        var min = Number(options["LBOUND"], "LBOUND");
        var max = Number(options["UBOUND"], "UBOUND");
        CommandException.ThrowIf(min > max, "ERR LBOUND can't be greater than UBOUND");
        var endsAtMs = endAt > 0 ? ExpiryFormat.Of(request, endAt - 1)!.Value.Read(keys, request, endAt) : 0;

        var old = StringCommands.Text(keys, request);
        var before = old.Value is not { } text ? 0
            : isFraction ? StringCommands.Fraction(text.Span, CommandException.NotAFloat)
            : Arguments.ParseInteger(text.Span);
        var least = min ?? (isFraction ? decimal.MinValue : long.MinValue);
        var most = max ?? (isFraction ? decimal.MaxValue : long.MaxValue);
        var sum = before + by;
        if ((sum < least || sum > most) && !options.Has("SATURATE"))
        {
            return new[] { ReplyOf(before), ReplyOf(0) };
        }

        sum = Math.Clamp(sum, least, most);
        CommandException.ThrowIf(
            !isFraction && sum - before is < long.MinValue or > long.MaxValue, "ERR applied increment would overflow");
        var keepsEnd = !stays && (endAt == 0 || (options.Has("ENX") && old.ExpiresAtMs > 0));
        keys.Put(request[1], StringCommands.Format(sum), keepsEnd ? old.ExpiresAtMs : endsAtMs);
        return new[] { ReplyOf(sum), ReplyOf(sum - before) };

        decimal? Number(ReadOnlyMemory<byte>? number, string name) => number is not { } text ? null
            : isFraction ? StringCommands.Fraction(text.Span, $"ERR {name} is not a valid float")
            : Arguments.ParseInteger(text.Span, $"ERR {name} is not an integer or out of range");

        Reply ReplyOf(decimal number) =>
            isFraction ? Reply.Double(Encoding.ASCII.GetString(StringCommands.Format(number))) : (long)number;
    }
}
