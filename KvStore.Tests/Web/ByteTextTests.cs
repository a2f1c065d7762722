using KvStore.Web.Keys;

namespace KvStore.Tests.Web;

/// <summary>Tests the text in which the Data view shows and edits bytes.</summary>
public sealed class ByteTextTests
{
    [Fact]
    public void Any_bytes_survive_an_edit_that_changes_nothing()
    {
        var random = new Random(1);
        byte[] alphabet = [.. "\\\\xx5c0 \r\n\t\0ş\uFFFD\u202E"u8, 0xFF];
        for (var i = 0; i < 10_000; i++)
        {
            var bytes = random.GetItems(alphabet, random.Next(10));

            Assert.Equal(bytes, ByteText.Parse(ByteText.Format(bytes, isMultiline: i % 2 == 0)));
        }
    }

    [Fact]
    public void Only_bytes_that_a_text_area_cannot_hold_need_escapes()
    {
        Assert.True(ByteText.IsText([]));
        Assert.True(ByteText.IsText("bin\\x64\\Release\n\tIaşi"u8));
        Assert.False(ByteText.IsText("a\r\n"u8));
        Assert.False(ByteText.IsText([0x61, 0xFF]));
    }

    [Theory]
    [InlineData(@"bin\x64\Release")]
    [InlineData("👩\u200D💻 🏴\U000E0067\U000E0062\U000E007F")]
    public void A_value_that_is_text_is_displayed_as_it_is(string text) =>
        Assert.Equal(text, ByteText.Display(Encoding.UTF8.GetBytes(text)));

    [Fact]
    public void JSON_is_indented_outside_its_strings() => Assert.Equal(
        """
        {
          "a\"{": [
            1,
            "\\",
            {}
          ],
          "😀": []
        }
        """,
        JsonLayout.Indent("""{"a\"{":[1,"\\",{}],"😀":[]}"""));

    [Fact]
    public void Text_stays_readable()
    {
        Assert.Equal(@"{""a"":""\n""}", ByteText.Format(@"{""a"":""\n""}"u8));
        Assert.Equal(@"a\x00\x0d", ByteText.Format("a\0\r"u8, isMultiline: true));
        Assert.Equal("Ia…", ByteText.Preview("Iaşi"u8, maxBytes: 3));
    }
}
