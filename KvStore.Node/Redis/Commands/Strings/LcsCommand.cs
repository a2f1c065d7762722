using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Strings;

/// <summary>The longest text that two strings have in common, whatever stands between its parts: <c>LCS</c>.</summary>
internal static class LcsCommand
{
    private const int PairsMax = 1 << 24; // Some hundredths of a second.
    private const int StepPairs = 1_000;

    public static Reply Find(Transaction keys, Arguments request)
    {
        var a = Read(keys, request[1]);
        var b = Read(keys, request[2]);
        var options = request.ParseOptions(3, "LEN", "IDX", "WITHMATCHLEN", "MINMATCHLEN 1");
        var isLength = options.Has("LEN");
        var isIndex = options.Has("IDX");
        var lengthMin = options.GetInteger("MINMATCHLEN") ?? 0;
        CommandException.ThrowIf(
            isLength && isIndex, "ERR If you want both the length and indexes, please just use IDX.");
        var pairs = (long)a.Length * b.Length;
        CommandException.ThrowIf(
            pairs > PairsMax, $"ERR LCS compares strings whose lengths multiplied come to at most {PairsMax}");
        keys.Steps += pairs / StepPairs;
        var parts = Compare(a.Span, b.Span);
        long length = parts.Sum(part => part.Length);
        return isIndex
                ? Reply.Map(
                    "matches", parts.Where(part => part.Length >= lengthMin).Select(Tell).ToArray(), "len", length)
            : isLength ? length
            : Enumerable.Reverse(parts).SelectMany(part => a.Slice(part.InA, part.Length).ToArray()).ToArray();

        Reply Tell(Part part) => (Reply[])
        [
            new Reply[] { part.InA, part.InA + part.Length - 1 }, new Reply[] { part.InB, part.InB + part.Length - 1 },
            .. options.Has("WITHMATCHLEN") ? [part.Length] : Array.Empty<Reply>(),
        ];
    }

    private static ReadOnlyMemory<byte> Read(Transaction keys, ReadOnlyMemory<byte> key) =>
        keys.Read(key.Span) is var found && found.Type == DataType.String ? found.Value ?? default
            : throw new CommandException("ERR The specified keys must contain string values");

    // The parts that are the same without a gap, the last one first.
    private static List<Part> Compare(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        // How much the beginnings have in common, by their lengths.
        var lengths = new ushort[a.Length + 1, b.Length + 1];
        for (var i = 0; i < a.Length; i++)
        {
            for (var j = 0; j < b.Length; j++)
            {
                lengths[i + 1, j + 1] = a[i] == b[j]
                    ? (ushort)(lengths[i, j] + 1)
                    : Math.Max(lengths[i, j + 1], lengths[i + 1, j]);
            }
        }

        var parts = new List<Part>();
        for (var (i, j) = (a.Length, b.Length); i > 0 && j > 0;)
        {
            var length = 0;
            while (length < Math.Min(i, j) && a[i - length - 1] == b[j - length - 1])
            {
                length++;
            }

            if (length > 0)
            {
                i = i - length;
                j = j - length;
                parts.Add(new Part(i, j, length));
            }
            else
            {
                (i, j) = lengths[i - 1, j] > lengths[i, j - 1] ? (i - 1, j) : (i, j - 1);
            }
        }

        return parts;
    }

    private readonly record struct Part(int InA, int InB, int Length);
}
