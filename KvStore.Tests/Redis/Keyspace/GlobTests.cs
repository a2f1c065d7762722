using System.Text.RegularExpressions;
using KvStore.Node.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Tests the patterns of <c>KEYS</c>, <c>SCAN</c> and <c>PSUBSCRIBE</c>.</summary>
public sealed class GlobTests
{
    [Theory]
    [InlineData("h[ae]llo*", "hello, you", true)]
    [InlineData("h[^e]llo", "hello", false)]
    [InlineData(@"a\*b", "a*b", true)]
    [InlineData(@"a\*b", "axb", false)]
    [InlineData("*[1-3]?", "ab31", true)]
    public void Patterns_support_wildcards_classes_and_escapes(string pattern, string text, bool isMatch) =>
        Assert.Equal(isMatch, Glob.IsMatch(Encoding.UTF8.GetBytes(pattern), Encoding.UTF8.GetBytes(text)));

    [Fact]
    public void Stars_and_question_marks_match_like_the_equivalent_regular_expression()
    {
        var random = new Random(1);
        for (var i = 0; i < 20_000; i++)
        {
            var pattern = RandomString("ab*?", 8);
            var text = RandomString("ab", 10);
            var expected =
                Regex.IsMatch(text, $"^{pattern.Replace("*", ".*", StringComparison.Ordinal).Replace('?', '.')}$");

            Assert.True(
                expected == Glob.IsMatch(Encoding.UTF8.GetBytes(pattern), Encoding.UTF8.GetBytes(text)),
                $"{pattern} and '{text}'");
        }

        string RandomString(string alphabet, int maxLength) =>
            new(random.GetItems<char>(alphabet, random.Next(maxLength + 1)));
    }
}
