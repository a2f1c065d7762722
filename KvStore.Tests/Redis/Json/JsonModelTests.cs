using System.Text.Json.Nodes;
using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>
/// Runs random commands on a document and on a tree of System.Text.Json. Values are often large, so that the document
/// is split into parts of several levels, which grow, split and vanish.
/// </summary>
public sealed class JsonModelTests
{
    private const int Commands = 250;

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 8)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_document_equals_its_model_after_each_command(int seed)
    {
        var random = new Random(seed);
        using var store = new CommandHarness(seed, cacheBytes: seed % 2 == 0 ? 64 << 10 : 64 << 20);
        var first = CreateValue(random, budgetBytes: seed == 1 ? 12 << 20 : 1 << 16);
        var root = new JsonObject { ["kept"] = 1, ["k0"] = first };
        store.Run("JSON.SET", "k", "$", root.ToJsonString());
        for (var step = 0; step < (seed == 1 ? Commands / 10 : Commands); step++)
        {
            var (path, node) = ChoosePath(random, root);
            var (arguments, expected) = Change(random, node);
            var reply = store.Execute([arguments[0], "k", path + arguments[1], .. arguments[2..]]);

            var place = $"seed {seed}, step {step}: {arguments[0]} {path}{arguments[1]}";
            var actual = reply.Kind == ReplyKind.Integer ? $"{reply.Number}" : reply.ToText();
            Assert.True(expected == actual, $"{place} has returned {actual[..Math.Min(actual.Length, 100)]}");
            var text = root.ToJsonString();
            Assert.True(text == store.Execute("JSON.GET", "k").ToText(), place);
            Assert.Equal(text.Length, store.Execute("JSON.DEBUG", "MEMORY", "k").Number);
        }

        store.AssertSizes();
        store.Run("JSON.DEL", "k", "$[?(@!=1)]");
        store.AssertSizes();
        store.Run("JSON.SET", "k", "$", "1");
        while (store.SweepExpired())
        {
        }

        Assert.Equal(1, store.CountRows());
    }

    // Returns a legacy path to an array or an object.
    private static (string Path, JsonNode Node) ChoosePath(Random random, JsonNode node)
    {
        var path = "";
        while (random.Next(4) > 0)
        {
            var children = node is JsonObject members ? members.Select(member => member.Value) : node.AsArray();
            if (children.Where(child => child is JsonObject or JsonArray).ToList() is not { Count: > 0 } containers)
            {
                break;
            }

            var parent = node;
            node = containers[random.Next(containers.Count)]!;
            path += parent is JsonArray ? $"[{node.GetElementIndex()}]" : $".{node.GetPropertyName()}";
        }

        return (path, node);
    }

    // Returns the command's name, the rest of its path and its other arguments, and the reply.
    private static (string[] Arguments, string Reply) Change(Random random, JsonNode node)
    {
        var value = CreateValue(random, budgetBytes: random.Next(4) == 0 ? 30_000 : 200);
        var text = value.ToJsonString();
        if (node is JsonObject members)
        {
            var name = $"k{random.Next(members.Count + 2)}";
            if (random.Next(3) == 0)
            {
                return (["JSON.DEL", $".{name}"], members.Remove(name) ? "1" : "0");
            }

            members[name] = value;
            return (["JSON.SET", $".{name}", text], "OK");
        }

        var items = node.AsArray();
        var index = random.Next(items.Count + 1);
        var end = random.Next(3) == 0 ? items.Count : index + random.Next(items.Count - index + 1);
        switch (index == items.Count ? 0 : random.Next(6))
        {
            case 0 or 1:
                items.Insert(index, value);
                return (["JSON.ARRINSERT", "", $"{index}", text], $"{items.Count}");
            case 2:
                var popped = items[index]!.ToJsonString();
                items.RemoveAt(index);
                return (["JSON.ARRPOP", "", $"{index}"], popped);
            case 3:
                items.RemoveRange(index, end - index);
                return (["JSON.DEL", $"[{index}:{end}]"], $"{end - index}");
            case 4 when end > index:
                items.RemoveRange(end, items.Count - end);
                items.RemoveRange(0, index);
                return (["JSON.ARRTRIM", "", $"{index}", $"{end - 1}"], $"{items.Count}");
            default:
                items[index] = value;
                return (["JSON.SET", $"[{index}]", text], "OK");
        }
    }

    private static JsonNode CreateValue(Random random, int budgetBytes)
    {
        var isHuge = budgetBytes > 1 << 20;
        var count = isHuge ? 20_000 : 1 + random.Next(random.Next(2) == 0 ? 4 : 1 + (budgetBytes / 20));
        var children = Enumerable.Range(0, count).Select(_ => CreateValue(random, budgetBytes / (count + 1)));
        return (isHuge ? 2 : random.Next(budgetBytes < 20 ? 2 : 8)) switch
        {
            0 when budgetBytes < 1_000 => random.Next(),
            0 or 1 => new string(random.GetItems<char>("ab,:[]{}\\", budgetBytes)),
            < 6 => new JsonArray([.. children]),
            _ => new JsonObject(children.Select((child, i) => KeyValuePair.Create($"k{i}", (JsonNode?)child))),
        };
    }
}
