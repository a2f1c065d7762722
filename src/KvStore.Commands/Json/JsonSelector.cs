using System.Text.Json;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>One step of a <see cref="JsonPath"/>.</summary>
internal abstract record JsonSelector
{
    /// <summary>Adds what the step selects in one value.</summary>
    public abstract void Select(RedisJson document, JsonItem parent, List<JsonItem> matches);

    // As in Redis, an index before the start of the array stands for its first item.
    private static int Resolve(long index, int count) => (int)Math.Clamp(index < 0 ? index + count : index, 0, count);

    /// <summary><c>.name</c> or <c>['a','b']</c>. The names are JSON strings.</summary>
    public sealed record Names(ReadOnlyMemory<byte>[] Quoted) : JsonSelector
    {
        public override void Select(RedisJson document, JsonItem parent, List<JsonItem> matches)
        {
            document.Charge(items: Quoted.Length);
            var find = Quoted.Length > 1 ? parent.PrepareToFind(Quoted.Length) : null;
            foreach (var name in Quoted)
            {
                if ((find is null ? parent.Find(name.Span) : find(name)) is { } member)
                {
                    matches.Add(member);
                }
            }
        }
    }

    /// <summary><c>[0]</c> or <c>[0,-1]</c></summary>
    public sealed record Indexes(long[] Numbers) : JsonSelector
    {
        public override void Select(RedisJson document, JsonItem parent, List<JsonItem> matches)
        {
            document.Charge(items: Numbers.Length);
            var count = parent.Kind == JsonValueKind.Array ? parent.Count : 0;
            foreach (var number in Numbers)
            {
                if (Resolve(number, count) is var index && index < count)
                {
                    matches.Add(parent[index]);
                }
            }
        }
    }

    /// <summary><c>[start:end:step]</c>, without the end.</summary>
    public sealed record Slice(long Start, long End, int Step) : JsonSelector
    {
        public override void Select(RedisJson document, JsonItem parent, List<JsonItem> matches)
        {
            var count = parent.Kind == JsonValueKind.Array ? parent.Count : 0;
            for (long index = Resolve(Start, count); index < Resolve(End, count); index += Step)
            {
                matches.Add(parent[(int)index]);
            }
        }
    }

    /// <summary><c>*</c>, or <c>[?condition]</c> for the children that meet one.</summary>
    public sealed record Children(JsonCondition? Condition = null) : JsonSelector
    {
        public override void Select(RedisJson document, JsonItem parent, List<JsonItem> matches) =>
            matches.AddRange(parent.Children.Where(child => Condition?.Invoke(document, child) != false));
    }

    /// <summary><c>..</c>, which selects a value and all that are in it, for the next step to look at.</summary>
    public sealed record Descendants : JsonSelector
    {
        public override void Select(RedisJson document, JsonItem parent, List<JsonItem> matches)
        {
            matches.Add(parent);
            foreach (var child in parent.Children)
            {
                Select(document, child, matches);
            }
        }
    }
}
