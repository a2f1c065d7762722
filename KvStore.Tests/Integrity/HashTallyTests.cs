using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Integrity;

/// <summary>The rule by which state hashes outvote each other (Rule 21).</summary>
public sealed class HashTallyTests
{
    // Each word is a member, and a learner if it starts with "+". "-" has not responded. Otherwise a letter is the
    // hash, in upper case at a later index. Then comes the lineage: a digit is the store that has built the data from
    // the log, and "p2" is a baseline of pass p on store 2.
    [Theory]
    [InlineData("a1", "agreed")]
    [InlineData("a1 a1 -", "agreed")]
    [InlineData("a a a", "agreed")]
    [InlineData("- - -", "repeat")]
    [InlineData("a1 a2 a3 - - -", "repeat")]
    [InlineData("a1 a2 a3 B4 B5 B6", "repeat")]
    [InlineData("a1 - - +a4 +a5", "repeat")]

    // Independent stores need a majority.
    [InlineData("b1 a2 a3", "outvotes b1")]
    [InlineData("a1 a2 a3 a4 b5 -", "outvotes b5")]
    [InlineData("a1 a2 a3 a4 b5 c6", "outvotes b5 c6")]
    [InlineData("a1 b2", "disputed")]
    [InlineData("a1 a2 a3 b4 b5 b6", "disputed")]
    [InlineData("a1 a2 b3 b4 c5 -", "disputed")]
    [InlineData("a1 a2 a3 b4 - -", "disputed, repeat")]

    // Copies are one witness.
    [InlineData("a1 a1 b3", "disputed")]
    [InlineData("a1 a1 b1", "disputed")]
    [InlineData("a1 a1 a1 a1 b5 b6", "disputed")]
    [InlineData("a1 a1 a1 a1 a1 b6", "disputed")]
    [InlineData("a1 a1 a1 a1 a5 b6", "outvotes b6")]
    [InlineData("a1 b1 a3", "outvotes b1")]
    [InlineData("a1 a1 a1 a4 b5 -", "disputed, repeat")]

    // Learners are witnesses, but they make no majority.
    [InlineData("a1 a2 +b3 +b4", "disputed")]
    [InlineData("a1 +b2", "disputed")]
    [InlineData("a1 a2 +b3 +-", "disputed, repeat")]
    [InlineData("a1 a2 +b3", "outvotes +b3")]
    [InlineData("a1 a1 b3 +a4", "outvotes b3")]
    [InlineData("a1 b2 +a3 +a4", "disputed")]

    // Copies are independent against a store that had the same data in a pass after they were made.
    [InlineData("a1p1 a1p2 b1p3", "outvotes b1p3")]
    [InlineData("ap1 ap2 bp3", "outvotes bp3")]
    [InlineData("a1p1q1 a1p2q2 b3p3", "outvotes b3p3")]
    [InlineData("a1p1 a1p2 b3", "disputed")]
    [InlineData("a1p1 a1p2 b3q3", "disputed")]
    [InlineData("a1p1 a1p1 b3p3", "disputed")]
    [InlineData("a1p1 a1q2 b3p3q3", "disputed")]
    [InlineData("a1p1 a1p2 a1p3 b4p4 b5", "disputed")]

    // A store without a lineage may be a copy of any other.
    [InlineData("a a b", "disputed")]
    [InlineData("a1 a b3", "disputed")]
    [InlineData("a1 a2 b", "outvotes b")]
    public void A_hash_wins_only_with_a_majority_and_more_independent_witnesses_than_other_members(
        string cluster, string expected)
    {
        var members = cluster.Split(' ');
        var votes = members.Where(member => !member.EndsWith('-')).Select(ParseVote).ToList();

        var tally = HashTally.Count(votes, members.Count(member => member[0] != '+'), members.Length);

        string?[] outcome =
        [
            tally.Outvoted.Count > 0 ? $"outvotes {string.Join(' ', tally.Outvoted)}" : null,
            tally.IsDisputed ? "disputed" : null,
            tally.IsFinal ? null : "repeat",
        ];
        Assert.Equal(expected, string.Join(", ", outcome.OfType<string>().DefaultIfEmpty("agreed")));
    }

    private static HashVote ParseVote(string member)
    {
        var text = member.TrimStart('+');
        var hash = new StateHash(Index: char.IsUpper(text[0]) ? 2 : 1, text[..1], NextKey: null);
        var lineage = Enumerable.Range(1, text.Length - 1)
            .Where(i => char.IsDigit(text[i]))
            .Select(i => new Baseline { Digest = i == 1 ? "" : $"{text[i - 1]}", StoreId = $"{text[i]}" });
        return new HashVote(member, IsVoter: member[0] != '+', hash, [.. lineage]);
    }
}
