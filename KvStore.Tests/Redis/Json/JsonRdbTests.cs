using System.Formats.Cbor;
using KvStore.Rdb;
using KvStore.Storage;
using KvStore.Tests.Fuzz;

namespace KvStore.Tests.Redis;

/// <summary>JSON documents in <c>DUMP</c>, <c>RESTORE</c> and RDB files, as values of Redis's module.</summary>
public sealed class JsonRdbTests
{
    // The type byte, and the 64-bit ID of ReJSON-RL without its last byte, which is the version.
    private const string ModuleHeader = "078145e25238df912c";

    private static readonly string Large = $"[{string.Join(',', Enumerable.Range(0, 10_000))}]";

    [Fact]
    public void A_dump_has_the_text_in_version_3_of_the_module()
    {
        using var store = new CommandHarness();
        store.Run("JSON.SET", "k", "$", "[1]");

        var payload = Convert.ToHexStringLower(store.Execute("DUMP", "k").Text.Span);

        Assert.StartsWith($"{ModuleHeader}03" + "05035b315d" + "00", payload);
    }

    [Fact]
    public void A_large_document_survives_a_dump_a_copy_and_an_export()
    {
        using var store = new CommandHarness();
        store.Run("JSON.SET", "k", "$", Large);

        store.ExecuteChecked("RESTORE restored 0", store.Execute("DUMP", "k").Text.ToArray());
        store.Run("COPY", "k", "copied");
        store.Run("JSON.CLEAR", "k");

        Assert.Equal(Large, store.Execute("JSON.GET", "restored").ToText());
        Assert.Equal(Large, store.Execute("JSON.GET", "copied").ToText());
        using var view = store.OpenView();
        var exported = view.Rows(database: 0).Select(row => ValueSource.Of(view, row).Elements.Single().Name);
        Assert.Equal([Large, "[]", Large], exported.Select(text => Encoding.UTF8.GetString(text.Span)));
    }

    [Fact]
    public void The_CBOR_of_Redis_8_8_is_restored_with_its_typed_arrays()
    {
        var cbor = new CborWriter();
        cbor.WriteStartMap(4);
        cbor.WriteTextString("é\"");
        cbor.WriteStartArray(5);
        cbor.WriteUInt64(ulong.MaxValue);
        cbor.WriteInt64(-1);
        cbor.WriteDouble(2);
        cbor.WriteNull();
        cbor.WriteBoolean(true);
        cbor.WriteEndArray();
        WriteTyped("i16", 77, "ffff0001");
        WriteTyped("f32", 85, "9a99993e0000803f");
        WriteTyped("bf16", 0x10000, "9a3e");
        cbor.WriteEndMap();
        using var store = new CommandHarness();

        store.ExecuteChecked("RESTORE k 0", CreatePayload(version: 4, cbor.Encode()));

        Assert.Equal(
            """{"é\"":[18446744073709551615,-1,2.0,null,true],"i16":[-1,256],"f32":[0.3,1.0],"bf16":[0.3]}""",
            store.Execute("JSON.GET", "k").ToText());

        void WriteTyped(string name, ulong tag, string hex)
        {
            cbor.WriteTextString(name);
            cbor.WriteTag((CborTag)tag);
            cbor.WriteByteString(Convert.FromHexString(hex));
        }
    }

    [Theory]
    [InlineData(3, "7b", "invalid JSON")]
    [InlineData(4, "82", "encoding is invalid")]
    [InlineData(4, "d85543000000", "cut off")]
    [InlineData(5, "01", "version 5 of ReJSON-RL")]
    public void A_value_that_cannot_be_read_is_reported_with_the_reason(int version, string hex, string reason) =>
        Assert.Contains(
            reason, RdbKey.FromPayload("k"u8.ToArray(), CreatePayload(version, Convert.FromHexString(hex)), 0).Problem);

    private static byte[] CreatePayload(int version, byte[] content)
    {
        var output = new RdbWriter(RdbFormat.Latest);
        RdbModule.Write(output, ValueKind.Json.Name, version, content);
        return RdbPayload.Wrap(RdbType.Module, output.Buffered, version: 14);
    }
}
