using System.Text.RegularExpressions;
using KvStore.Node.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Patterns of <c>KEYS</c>, <c>SCAN</c> and <c>PSUBSCRIBE</c>.</summary>
public sealed class GlobTests
{
    [Theory]
    [InlineData("h[ae]llo*", "hello, you", true)]
    [InlineData("h[^e]llo", "hello", false)]
    [InlineData(@"a\*b", "a*b", true)]
    [InlineData(@"a\*b", "axb", false)]
    [InlineData("*[1-3]?", "ab31", true)]
    public void A_sign_stands_for_itself_or_for_others(string pattern, string text, bool isMatch) =>
        Assert.Equal(isMatch, Glob.IsMatch(Encoding.UTF8.GetBytes(pattern), Encoding.UTF8.GetBytes(text)));

    [Fact]
    public void Stars_and_question_marks_match_what_a_regular_expression_does()
    {
        var random = new Random(1);
        for (var i = 0; i < 20_000; i++)
        {
            var pattern = Make("ab*?", 8);
            var text = Make("ab", 10);
            var expected =
                Regex.IsMatch(text, $"^{pattern.Replace("*", ".*", StringComparison.Ordinal).Replace('?', '.')}$");

            Assert.True(
                expected == Glob.IsMatch(Encoding.UTF8.GetBytes(pattern), Encoding.UTF8.GetBytes(text)),
                $"{pattern} and '{text}'");
        }

        string Make(string signs, int lengthMax) => new(random.GetItems<char>(signs, random.Next(lengthMax + 1)));
    }
}
