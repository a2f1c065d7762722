namespace KvStore.Tests.Redis;

/// <summary>The libraries see a table's keys and values, and not how the interpreter stores them.</summary>
public class LuaTableTests : ScriptConformance
{
    // A table that is filled backwards starts in the hash part.
    [Theory]
    [InlineData("1, n")]
    [InlineData("n, 1, -1")]
    public void Insert_and_remove_shift_every_later_item(string order)
    {
        var script = $$"""
            local function create(n) local t = {} for i = {{order}} do t[i] = i end return t end
            for n = 0, 40 do
                for position = 1, n + 1 do
                    local t = create(n)
                    table.insert(t, position, 0)
                    assert(#t == n + 1 and t[position] == 0, 'insert')
                    for i = 1, n do assert(t[i < position and i or i + 1] == i, 'insert') end
                end
                for position = 1, n do
                    local t = create(n)
                    assert(table.remove(t, position) == position and #t == n - 1 and t[n] == nil, 'remove')
                    for i = 1, n - 1 do assert(t[i] == (i < position and i or i + 1), 'remove') end
                end
            end
            return 1
            """;
        Assert.Equal(":1", Eval(script));
    }

    [Theory]
    [InlineData("table.remove(t, 1)", "*3 :2 :0 :7")]
    [InlineData("table.insert(t, 1, 9)", "*3 :9 :2 :7")]
    public void Insert_and_remove_leave_an_item_beyond_the_length_in_place(string statement, string reply)
    {
        var script = $"local t = {{}} t[1] = 1 t[2] = 2 t[7] = 7 {statement} return {{t[1], t[3] or 0, t[7]}}";
        Assert.Equal(reply, Eval(script));
    }

    [Theory]
    [InlineData("table.insert(t, 5, 9) return {#t >= 2, t[5]}", "*2 :1 :9")]
    [InlineData("table.insert(t, 0, 9) return {t[0], t[1] or 0, t[2], t[3]}", "*4 :9 :0 :1 :2")]
    [InlineData("t.a = 3 table.foreach(t, function(k) t[k] = nil end) return next(t) == nil", ":1")]
    public void The_table_library_accepts_what_Lua_5_1_does(string statements, string reply) =>
        Assert.Equal(reply, Eval($"local t = {{1, 2}} {statements}"));

    // The array part ends at 16, and 17 is in the hash part.
    [Theory]
    [InlineData("t[16] = 0")]
    [InlineData("rawset(t, 16, 0)")]
    [InlineData("rawset(t, 17, 0)")]
    public void Changing_an_item_does_not_disturb_a_traversal(string statement)
    {
        var script = $$"""
            local t, count = {}, 0
            t.a = 1 t[17] = 1 t[16] = 1 t[1] = 1 t[9] = 1
            for key in pairs(t) do
                count = count + 1
                if key == 'a' then {{statement}} end
            end
            return count
            """;
        Assert.Equal(":5", Eval(script));
    }

    [Fact]
    public void The_length_follows_every_way_to_change_a_table()
    {
        const string Script = """
            local t, lengths = {}, {}
            local function note() lengths[#lengths + 1] = #t end
            for i = 20, 1, -1 do t[i] = i end note()
            t[20] = nil note()
            rawset(t, 19, nil) note()
            table.remove(t, 1) note()
            table.insert(t, 1, 0) note()
            for i = 19, 40 do t[i] = i end note()
            for i = 40, 1, -1 do t[i] = nil end note()
            return table.concat(lengths, ',')
            """;
        Assert.Equal("$19 20,19,18,17,18,40,0", Eval(Script));
    }

    [Fact]
    public void Sort_leaves_equal_items_in_the_order_that_Lua_does() => Assert.Equal(
        "$9 936714825",
        Eval("local t = {1, 2, 3, 4, 5, 6, 7, 8, 9} table.sort(t, function(a, b) return a % 3 < b % 3 end) "
            + "return table.concat(t)"));

    [Theory]
    [InlineData("table.sort(t, function(a, b) return a > b end) return {t[1], t[20]}", "*2 :20 :1")]
    [InlineData("return table.concat(t)", "$31 1234567891011121314151617181920")]
    [InlineData("return {select(19, unpack(t))}", "*2 :19 :20")]
    [InlineData("return cjson.encode(t):sub(-7)", "$7 ,19,20]")]
    [InlineData("return cmsgpack.pack(t):byte()", ":220")]
    public void A_table_that_was_filled_backwards_is_a_sequence(string statements, string reply)
    {
        Assert.Equal(reply, Eval($"local t = {{}} for i = 20, 1, -1 do t[i] = i end {statements}"));
    }

    [Theory]
    [InlineData("{}", 0x90)]
    [InlineData("{[2] = 'b', [1] = 'a'}", 0x92)]
    [InlineData("{[1] = 'a', [2] = 'b', [4] = 'd', [100] = 'z'}", 0x84)]
    [InlineData("{'a', 'b', nil, 'd', x = 'z'}", 0x84)]
    [InlineData("{'a', 'b', nil, 'd', [0] = 'z'}", 0x84)]
    [InlineData("{'a', 'b', nil, 'd', [2.5] = 'z'}", 0x84)]
    [InlineData("{'a', 'b', nil, 'd', ['3'] = 'z'}", 0x84)]
    public void MessagePack_packs_an_array_only_if_the_keys_are_1_to_n(string table, int formatCode)
    {
        var script = $"""
            local t = {table}
            local packed = cmsgpack.pack(t)
            local copy = cmsgpack.unpack(packed)
            for key, value in pairs(t) do assert(copy[key] == value) end
            return packed:byte()
            """;
        Assert.Equal($":{formatCode}", Eval(script));
    }

    [Theory]
    [InlineData("return cjson.encode({[1] = 1, [2] = 2, [4] = 4})", "$12 [1,2,null,4]")]
    [InlineData("return cjson.decode(cjson.encode({1, 2, nil, 4, x = 5})).x", ":5")]
    [InlineData("return (pcall(cjson.encode, {[1] = 1, [2] = 2, [4] = 4, [100] = 5}))", "$-1")]
    public void JSON_drops_no_key_of_a_table_with_holes(string script, string reply)
    {
        Assert.Equal(reply, Eval(script));
    }
}
