using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Fuzz;

namespace KvStore.Tests.Redis;

/// <summary>
/// The replies of the JSON commands. No server with JSON is packaged, so they follow Redis's command reference. A row
/// is <c>COMMAND → reply</c>, where backticks hold an argument with spaces, and a reply has no lengths. One
/// that ends with a star may go on.
/// </summary>
public sealed class JsonCommandTests
{
    private const string Store = """
        {"book":[{"title":"A","price":8.95,"tags":["x"]},{"title":"B","price":12,"isbn":"1"},
        {"title":"C","price":22.5}],"bike":{"price":19.95,"color":"red"},"max":10}
        """;

    public static TheoryData<string, string> Tables { get; } = new()
    {
        {
            "setting", """
            JSON.SET k $.a 1 → ERR new objects must be created at the root
            JSON.SET k $ {"a":1} XX → nil
            JSON.SET k $ {"a":1} NX → OK
            JSON.SET k . {"a":2} NX → nil
            JSON.SET k $.b [] → OK
            JSON.SET k $.b 5 NX → nil
            JSON.SET k $.c 5 XX → nil
            JSON.SET k $.x.y 5 → nil
            JSON.SET k $.b[0] 5 → ERR array index out of range
            JSON.SET k $..c 5 → ERR wrong static path: a new value needs names and indexes only
            JSON.SET k `$["it's \"b\""]` true → OK
            JSON.SET k $ 1 NX XX → ERR syntax error
            JSON.GET k → {"a":1,"b":[],"it's \"b\"":true}
            EXPIRE k 100 → 1
            JSON.SET k $ {"a":{"a":1}} → OK
            TTL k → 100
            JSON.SET k $..a 7 → OK
            JSON.GET k $ → [{"a":7}]
            TYPE k → ReJSON-RL
            SCAN 0 TYPE ReJSON-RL → [0, [k]]
            GET k → WRONGTYPE Operation against a key holding the wrong kind of value
            SET s v → OK
            JSON.SET s $ 1 → WRONGTYPE Operation against a key holding the wrong kind of value
            JSON.MSET m $ {} m $.a 1 k $.a 8 → OK
            JSON.MSET k $.a 9 n $.a 1 → ERR new objects must be created at the root
            JSON.MGET k m s none $.a → [[8], [1], nil, nil]
            JSON.MGET k m .b → [nil, nil]
            """
        },
        {
            "numbers and text keep their value", """
            JSON.SET k $ [9223372036854775807,-9223372036854775808,18446744073709551615,1.0,1.50,1E2,-0] → OK
            JSON.GET k → [9223372036854775807,-9223372036854775808,18446744073709551615,1.0,1.5,100.0,-0.0]
            JSON.SET k $ [1e15,1e16,0.00001,0.000001,1.5e-7,18446744073709551616,0.1234567890123456789] → OK
            JSON.GET k → [1000000000000000.0,1e16,0.00001,1e-6,1.5e-7,1.8446744073709552e19,0.12345678901234568]
            JSON.SET k $ `{ "z": "Țara 😀\u00e9\/\n\u0001<", "a": 1, "ключ": 2, "a": 3 }` → OK
            JSON.GET k → {"z":"Țara 😀é/\n\u0001<","a":3,"ключ":2}
            JSON.GET k $.ключ → [2]
            JSON.STRLEN k z → 16
            JSON.SET k $ [0.3,3.14159,1] FPHA FP16 → OK
            JSON.GET k → [0.3,3.14,1.0]
            JSON.SET k $ [1e100] FPHA FP32 → ERR invalid JSON at line 1 column 2: value out of range for FP32
            """
        },
        {
            "bad input", """
            JSON.SET k $ {"a":1} → OK
            JSON.SET k $ {"a":1,} → ERR invalid JSON at line 1 column 8: *
            JSON.SET k $ text → ERR invalid JSON at line 1 column 2: *
            JSON.SET k $ `1 2` → ERR invalid JSON at line 1 column 3: *
            JSON.SET k $ `` → ERR invalid JSON at line 1 column 1: it is empty
            JSON.SET k $ ["\ud800"] → ERR invalid JSON at line 1 column 2: the string has half of a surrogate pair
            JSON.SET k $ 1e999 → ERR invalid JSON at line 1 column 1: value out of range for a double
            JSON.GET k $.a[ → ERR invalid JSON path at position 5: expected an index, a slice, a name in quotes, *
            JSON.GET k $. → ERR invalid JSON path at position 3: expected a name, '*' or '['
            JSON.GET k $[?(@.a>)] → ERR invalid JSON path at position 9: expected '@', '$', a number, *
            JSON.GET k $['a → ERR invalid JSON path at position 5: expected the closing quote
            JSON.GET k $[::0] → ERR invalid JSON path at position 6: expected a positive step
            JSON.GET k .b → ERR Path does not exist
            JSON.GET k → {"a":1}
            """
        },
        {
            "paths", """
            JSON.GET store $..price → [8.95,12,22.5,19.95]
            JSON.GET store ..price → 8.95
            JSON.GET store book[-1].title → "C"
            JSON.GET store $.book[0,2,7].title → ["A","C"]
            JSON.GET store $.book[1:].title → ["B","C"]
            JSON.GET store $.book[::2].title → ["A","C"]
            JSON.GET store $.bike['color','none','price'] → ["red",19.95]
            JSON.GET store $.bike.* → [19.95,"red"]
            JSON.GET store $.book[?(@.isbn)].title → ["B"]
            JSON.GET store `$.book[?(@.price > $.max && @.price < 20 || @.title == 'A')].title` → ["A","B"]
            JSON.GET store $.book[?(@.price==12.0)].title → ["B"]
            JSON.GET store $.book[?(@.isbn!="1")].title → ["A","C"]
            JSON.GET store $.book[?(@.tags[*]=="x")].title → ["A"]
            JSON.GET store $.book[?@.title=~"(?i)^[bc]"].price → [12,22.5]
            JSON.GET store $..[?(@.color>="r")].price → [19.95]
            JSON.GET store $.none → []
            JSON.GET store .max bike.color → {".max":10,"bike.color":"red"}
            JSON.GET store $.max .none → {"$.max":[10],".none":[]}
            JSON.GET store INDENT _ NEWLINE | SPACE ~ book[0] → {|_"title":~"A",|_"price":~8.95,|_"tags":~[|__"x"|_]|}
            JSON.TYPE store $.book[0].* → [string, number, array]
            JSON.TYPE store .max → integer
            JSON.OBJKEYS store $.* → [nil, [price, color], nil]
            JSON.OBJLEN store → 3
            JSON.OBJLEN store .max → WRONGTYPE wrong type of path value - expected object
            JSON.RESP store .book[0] → [{, title, A, price, 8.95, tags, [[, x]]
            JSON.DEBUG MEMORY store .bike → 29
            """
        },
        {
            "scalars", """
            JSON.SET k $ {"n":1,"f":0.5,"s":"é","b":true} → OK
            JSON.NUMINCRBY k $.* 2 → [3,2.5,null,null]
            JSON.NUMMULTBY k .f 2 → 5.0
            JSON.NUMPOWBY k .n 3 → 27
            JSON.NUMINCRBY k $.* 9223372036854775807 → ERR numeric overflow
            JSON.SET u $ 9223372036854775808 → OK
            JSON.NUMINCRBY u . 1 → 9223372036854775809
            JSON.NUMMULTBY u . 18446744073709551615 → ERR numeric overflow
            JSON.NUMINCRBY u . -2 → 9223372036854775807
            JSON.SET u ` ` null → ERR invalid JSON path at position 2: expected a name, '.' or '['
            JSON.NUMMULTBY k .f 1e308 → ERR result is not a number
            JSON.NUMINCRBY k .s 1 → ERR Path does not exist or does not contains a number
            JSON.NUMINCRBY none $ 1 → ERR could not perform this operation on a key that doesn't exist
            JSON.STRAPPEND k $.* "\n" → [nil, nil, 3, nil]
            JSON.STRAPPEND k .s 1 → WRONGTYPE wrong type of path value - expected string
            JSON.TOGGLE k $.b → [0]
            JSON.TOGGLE k .b → true
            JSON.GET k → {"n":27,"f":5.0,"s":"é\n","b":true}
            JSON.CLEAR k $.* → 2
            JSON.MERGE k $ {"n":null,"b":{"x":null,"y":[null]},"new":1} → OK
            JSON.GET k → {"f":0,"s":"é\n","b":{"y":[null]},"new":1}
            """
        },
        {
            "arrays and deletion", """
            JSON.SET k $ {"a":[1,2.0],"b":{"a":[]},"c":{"a":0}} → OK
            JSON.ARRAPPEND k $..a "x" {"p":1,"q":2} → [4, 2, nil]
            JSON.ARRINDEX k $..a {"q":2,"p":1} → [3, 1, nil]
            JSON.ARRINDEX k .a 2 → -1
            JSON.ARRINDEX k .a "x" 0 -2 → -1
            JSON.ARRINSERT k $..a 3 0 → ERR index out of bounds
            JSON.ARRINSERT k .a -1 0 → 5
            JSON.ARRPOP k $..a 99 → [{"p":1,"q":2}, {"p":1,"q":2}, nil]
            JSON.ARRTRIM k $..a 1 -2 → [2, 0, nil]
            JSON.ARRPOP k .b.a → nil
            JSON.ARRLEN k $..a → [2, 0, nil]
            JSON.ARRLEN k .c → ERR Path does not exist or not an array
            JSON.ARRLEN none → nil
            JSON.GET k → {"a":[2.0,"x"],"b":{"a":[]},"c":{"a":0}}
            JSON.DEL k $.a[0,0] → 1
            JSON.FORGET k $.none → 0
            JSON.DEL k $..* → 3
            EXISTS k → 0
            """
        },
    };

    [Theory]
    [MemberData(nameof(Tables))]
    public void Commands_have_these_replies(string subject, string table)
    {
        using var store = new CommandHarness();
        if (subject == "paths")
        {
            store.Run("JSON.SET", "store", "$", Store);
        }

        foreach (var (command, expected) in ReplyTable.Parse(table))
        {
            string[] arguments = [.. command.Split('`').SelectMany((text, index) =>
                index % 2 == 1 ? [text] : text.Split(' ', StringSplitOptions.RemoveEmptyEntries))];
            var actual = Describe(store.Execute(arguments).For(isResp3: false));
            var hasOpenEnd = expected.EndsWith(" *", StringComparison.Ordinal) && actual.Length >= expected.Length;
            var compared = hasOpenEnd ? $"{actual[..(expected.Length - 1)]}*" : actual;
            Assert.Equal($"{command} → {expected}", $"{command} → {compared}");
        }

        store.AssertSizes();
    }

    [Fact]
    public void A_repeated_name_keeps_its_first_place_and_gets_its_last_value()
    {
        using var store = new CommandHarness();

        store.Run("JSON.SET", "k", "$", """{"a":1,"b":{"c":1,"c":2},"\u0061":3,"d":4,"b":{"e":5,"e":6},"a":7}""");

        Assert.Equal("""{"a":7,"b":{"e":6},"d":4}"""u8, store.Execute("JSON.GET", "k").Text.Span);
    }

    [Fact]
    public void A_file_with_a_byte_order_mark_and_CRLF_is_the_same_document_and_other_encodings_are_named()
    {
        using var store = new CommandHarness();

        store.Run("JSON.SET", "k", "$", "\uFEFF{\r\n\t\"a\": 1\r\n}\r\n");
        var latin1 = store.ExecuteChecked("JSON.SET k $", Encoding.Latin1.GetBytes("[\n\"é\"]"));

        Assert.Equal("ERR invalid JSON at line 2 column 2: the text is not UTF-8", latin1.ToText());
        Assert.Equal("""{"a":1}""", store.Execute("JSON.GET", "k").ToText());
    }

    [Fact]
    public void A_document_that_is_too_deep_or_too_large_and_a_path_with_too_many_matches_are_refused()
    {
        using var store = new CommandHarness();
        static string Nest(int depth) => new string('[', depth) + new string(']', depth);

        Assert.Contains("recursion limit exceeded", store.Run("JSON.SET", "k", "$", Nest(128)));
        Assert.Equal("+OK", store.Run("JSON.SET", "k", "$", Nest(127)));
        Assert.Contains("recursion limit exceeded", store.Run("JSON.ARRAPPEND", "k", "$..*", "[]"));
        Assert.Contains("reads too much", store.Run("JSON.GET", "k", "$..*..*..*..*..*..*"));
        Assert.Contains("too large", store.Run("JSON.ARRAPPEND", "k", "$..*", $"\"{new string('x', 1 << 20)}\""));
        Assert.Contains("32 levels", store.Run("JSON.GET", "k", $"$[?{new string('(', 10_000)}"));
        Assert.Equal(Nest(127), store.Execute("JSON.GET", "k").ToText());
        store.Run("JSON.SET", "k", "$", $"[{string.Join(',', Enumerable.Repeat(1, 20_000))}]");
        Assert.Contains("reads too much", store.Run("JSON.GET", "k", "$[?($[*]<$[*])]"));
    }

    [Fact]
    public void The_work_of_a_large_slice_patch_or_comparison_grows_with_its_size_alone()
    {
        const int Count = 50_000;
        using var store = new CommandHarness();
        var array = $"[{string.Join(',', Enumerable.Range(0, Count))}]";
        var members = $"{{{string.Join(',', Enumerable.Range(0, Count).Select(i => $"\"{i}\":{i}"))}}}";
        store.Run("JSON.MSET", "array", "$", array, "objects", "$", "[{}]");

        AssertLinear(array, "JSON.GET", "array", "$[0:]");
        AssertLinear("OK", "JSON.MERGE", "objects", "$[0]", members);
        AssertLinear("0", "JSON.ARRINDEX", "objects", ".", members);
        AssertLinear($"{Count - 1}", "JSON.DEL", "array", "$[1:]");
        AssertLinear("[0]", "JSON.GET", "array");

        void AssertLinear(string reply, params string[] command)
        {
            Assert.Equal(reply, Describe(store.Execute(command)));
            Assert.InRange(store.Steps, 0, 5 * Count);
        }
    }

    [Fact]
    public void One_value_of_a_large_document_costs_a_few_rows_to_read_and_to_change()
    {
        using var store = new CommandHarness();
        var items = Enumerable.Range(0, 30_000).Select(i => $$"""{"id":{{i}},"name":"item {{i}}","stock":0}""");
        var text = $$"""{"note":"{{new string('x', 100_000)}}","items":[{{string.Join(',', items)}}],"total":0}""";
        store.Run("JSON.SET", "k", "$", text);
        Assert.Equal(text, store.Execute("JSON.GET", "k").ToText());

        Assert.Equal("[20000]", store.Execute("JSON.GET", "k", "$.items[20000].id").ToText());
        Assert.InRange(store.RowsRead, 1, 6);
        string[][] changes =
        [
            ["JSON.NUMINCRBY", "k", "$.total", "1"], ["JSON.SET", "k", "$.items[20000].name", "1"],
            ["JSON.ARRAPPEND", "k", "$.items", "1"], ["JSON.ARRPOP", "k", "$.items", "0"],
        ];
        foreach (var change in changes)
        {
            store.Run(change);
            Assert.InRange(store.EntryBytes, 1, 2 * JsonParts.MaxBytes);
        }
    }

    [Fact]
    public void No_document_is_created_while_a_node_could_not_read_it()
    {
        using var current = new CommandHarness();
        using var upgrading = new CommandHarness(format: FormatVersions.Json - 1);
        current.Run("JSON.SET", "k", "$", "1");
        var payload = current.Execute("DUMP", "k").Text.ToArray();

        Assert.Contains("need all nodes to be upgraded", upgrading.Run("JSON.SET", "k", "$", "1"));
        Assert.Contains("need all nodes to be upgraded", upgrading.ExecuteChecked("RESTORE k 0", payload).ToText());
        Assert.Equal(0, upgrading.CountRows());
    }

    [Theory]
    [InlineData(MovePhase.Exporting, 0, true)] // The move can still be canceled.
    [InlineData(MovePhase.Exporting, FormatVersions.Json - 1, false)]
    [InlineData(MovePhase.HandedOver, FormatVersions.Json - 1, false)]
    [InlineData(MovePhase.HandedOver, FormatVersions.Json, true)]
    [InlineData(MovePhase.Deleting, FormatVersions.Json - 1, true)]
    public void No_document_is_created_during_a_handover_to_a_shard_that_could_not_read_it(
        MovePhase phase, int targetFormat, bool isCreated)
    {
        using var store = new CommandHarness();
        var map = new SlotMap("map", "shard1", [new(0, 16_383, "shard1")]);
        var move = new SlotMove("move", "shard1", "shard2", new SlotSet(slot => slot > 8_191), 1, phase);
        store.Write(txn => txn.TryAssignSlots(map));
        store.Write(txn => txn.PutSlots(map with { Move = move with { TargetFormat = targetFormat } }));
        store.Reopen();

        // The slot of b stays, and that of a moves.
        var expected = isCreated ? "+OK" : "need all nodes to be upgraded";
        Assert.Equal("+OK", store.Run("JSON.SET", "b", "$", "1"));
        Assert.Contains(expected, store.Run("JSON.SET", "a", "$", "1"));
        Assert.Contains(expected, store.Run("RENAME", "b", "a"));
        Assert.Equal(isCreated ? ":1" : ":0", store.Run("EXISTS", "a"));
    }

    [Fact]
    public void The_changes_of_a_move_need_the_format_of_a_document_that_was_overwritten()
    {
        using var store = new CommandHarness();
        var changes = new SlotChanges(new SlotSet(slot => slot > 8_191), store.BeginTransaction().Catalog);
        void Add(params string[] command)
        {
            store.Run(command);
            changes.Add(store.LastEntry!);
        }

        Add("JSON.SET", "b", "$", "1"); // Its slot stays.
        Assert.Equal(0, changes.FirstFormat);
        Add("JSON.SET", "a", "$", "1");
        Add("SET", "a", "text");
        Assert.Equal(FormatVersions.Json, changes.FirstFormat);
    }

    private static string Describe(Reply reply) => reply.Kind switch
    {
        ReplyKind.Null => "nil",
        ReplyKind.Integer => $"{reply.Number}",
        ReplyKind.Array => $"[{string.Join(", ", reply.Items!.Select(Describe))}]",
        _ => reply.ToText(),
    };
}
