using System.Collections;
using Google.Protobuf;
using Google.Protobuf.Reflection;

namespace KvStore.Tests.Fuzz;

/// <summary>Makes small random changes to valid input, and prefers the values at which parsers fail.</summary>
internal static class Mutator
{
    private static readonly long[] Boundaries =
    [
        0, 1, 2, -1, -2, 63, 64, 127, 128, 255, 256, short.MaxValue, ushort.MaxValue, 1 << 20, 1 << 26, 1 << 29,
        int.MaxValue, int.MinValue, uint.MaxValue, 1L << 32, 1L << 48, long.MaxValue, long.MinValue,
    ];

    private static readonly int[] IntegerWidths = [1, 2, 4, 8];

    /// <summary>Returns one of some items.</summary>
    public static T Pick<T>(this Random random, IReadOnlyList<T> items) => items[random.Next(items.Count)];

    /// <summary>Returns a copy of some bytes with one to three changes.</summary>
    public static byte[] Mutate(this Random random, ReadOnlySpan<byte> sample)
    {
        var bytes = sample.ToArray();
        for (var changes = random.Next(2) == 0 ? 1 : random.Next(2, 4); changes > 0; changes--)
        {
            bytes = random.ChangeOnce(bytes);
        }

        return bytes;
    }

    /// <summary>
    /// Joins frames after it has moved, repeated, dropped or changed a few. The others stay valid, so the parser gets
    /// far into its states.
    /// </summary>
    public static byte[] MutateFrames(this Random random, IEnumerable<byte[]> sample)
    {
        var frames = sample.ToList();
        for (var changes = random.Next(1, 3); changes > 0 && frames.Count > 0; changes--)
        {
            var position = random.Next(frames.Count);
            var frame = frames[position];
            switch (random.Next(5))
            {
                case 0:
                    frames.RemoveAt(position);
                    break;
                case 1:
                    frames.Insert(random.Next(frames.Count + 1), frame);
                    break;
                default:
                    frames[position] = random.Mutate(frame);
                    break;
            }
        }

        return [.. frames.SelectMany(frame => frame)];
    }

    /// <summary>Changes one field of a protobuf message, at any depth, so that its encoding stays valid.</summary>
    public static void MutateField(this Random random, IMessage message)
    {
        // Mostly a field that is in use, because the others are rarely read.
        var fields = message.Descriptor.Fields.InDeclarationOrder();
        var used = fields.Where(field => IsUsed(field.Accessor.GetValue(message))).ToList();
        var chosen = random.Pick(used.Count > 0 && random.Next(4) > 0 ? used : [.. fields]);
        var value = chosen.Accessor.GetValue(message);
        if (value is not IList list)
        {
            chosen.Accessor.SetValue(message, random.ChangeValue(value ?? CreateEmpty(chosen)));
        }
        else if (list.Count > 0)
        {
            var position = random.Next(list.Count);
            if (random.Next(8) == 0)
            {
                list.RemoveAt(position);
            }
            else
            {
                list[position] = random.ChangeValue(list[position]!);
            }
        }

        static bool IsUsed(object? value) =>
            value is not (null or 0 or 0L or false or "" or ByteString { IsEmpty: true } or IList { Count: 0 });

        static IMessage CreateEmpty(FieldDescriptor field) => field.MessageType.Parser.ParseFrom([]);
    }

    /// <summary>Splits bytes as a network might: sometimes into single bytes, sometimes into a few pieces.</summary>
    public static List<byte[]> Split(this Random random, byte[] bytes)
    {
        var maxBytes = random.Pick([1, 7, 100, Math.Max(1, bytes.Length)]);
        var pieces = new List<byte[]>();
        for (var start = 0; start < bytes.Length; start += pieces[^1].Length)
        {
            pieces.Add(bytes[start..Math.Min(bytes.Length, start + random.Next(1, maxBytes + 1))]);
        }

        return pieces;
    }

    private static object ChangeValue(this Random random, object value)
    {
        if (value is IMessage message)
        {
            random.MutateField(message);
        }

        return value switch
        {
            bool flag => !flag,
            int number => (int)random.ChangeNumber(number),
            long number => random.ChangeNumber(number),
            Enum => Enum.ToObject(value.GetType(), random.Next(-1, 9)),
            string text => Encoding.UTF8.GetString(random.Mutate(Encoding.UTF8.GetBytes(text))),
            ByteString bytes => ByteString.CopyFrom(random.Mutate(bytes.Span)),
            _ => value,
        };
    }

    private static long ChangeNumber(this Random random, long number) =>
        random.Next(2) == 0 ? random.Pick(Boundaries) : number + random.Next(-3, 4);

    private static byte[] ChangeOnce(this Random random, byte[] bytes)
    {
        if (bytes.Length == 0)
        {
            return [(byte)random.Next(256)];
        }

        var start = random.Next(bytes.Length);
        var end = Math.Min(bytes.Length, start + random.Next(1, 17));
        return random.Next(10) switch
        {
            0 => Overwrite([(byte)(bytes[start] ^ (1 << random.Next(8)))]),
            1 => Overwrite([(byte)random.Next(256)]),
            2 => Overwrite([(byte)(bytes[start] + random.Next(-2, 3))]),
            3 or 4 or 5 => Overwrite(random.CreateBinaryInteger()),
            6 => random.ReplaceDecimal(bytes, start),
            7 => [.. bytes[..start], .. bytes[(random.Next(4) == 0 ? bytes.Length : end)..]],
            8 => [.. bytes[..end], .. bytes[start..]],
            _ => Overwrite([.. bytes.Skip(random.Next(bytes.Length)).Take(end - start)]),
        };

        byte[] Overwrite(byte[] patch) => [.. bytes[..start], .. patch, .. bytes.Skip(start + patch.Length)];
    }

    private static byte[] CreateBinaryInteger(this Random random)
    {
        var bytes = BitConverter.GetBytes(random.Pick(Boundaries))[..random.Pick(IntegerWidths)];
        if (random.Next(2) == 0)
        {
            Array.Reverse(bytes);
        }

        return bytes;
    }

    // Replaces the next run of digits, or appends a number if there is none.
    private static byte[] ReplaceDecimal(this Random random, byte[] bytes, int from)
    {
        var before = bytes.Take(from).Concat(bytes.Skip(from).TakeWhile(next => !IsDigit(next))).ToList();
        var after = bytes.Skip(before.Count).SkipWhile(IsDigit);
        return [.. before, .. Encoding.ASCII.GetBytes($"{random.Pick(Boundaries)}"), .. after];

        static bool IsDigit(byte next) => char.IsAsciiDigit((char)next);
    }
}
