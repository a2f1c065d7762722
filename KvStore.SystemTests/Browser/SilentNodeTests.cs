using System.Text.RegularExpressions;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace KvStore.SystemTests.Browser;

/// <summary>Tests the cluster page while healthy nodes do not answer it in time.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class SilentNodeTests : BrowserTest
{
    private static readonly Regex LastAnswer = new(@"The last answer was \d+ s ago");

    private readonly Dictionary<string, TcpLink> _links = [];

    public override async ValueTask DisposeAsync()
    {
        await base.DisposeAsync();
        foreach (var link in _links.Values)
        {
            await link.DisposeAsync();
        }
    }

    [Fact]
    public async Task A_silent_leader_is_unknown_and_not_absent()
    {
        var page = await OpenPageAsync(PhoneWidth);

        _links["leader"].Break(LinkFault.HeldResponses);

        await Expect(page.Locator(".leader-status")).ToContainTextAsync("its followers report it as the leader");
        await Expect(page.Locator(".leader-status")).ToContainTextAsync(LastAnswer);
        await Expect(GetNodeCard(page, "leader")).ToHaveAttributeAsync("data-state", "unknown");
        await Expect(GetButton(page, "Isolate the leader for 20 s")).ToBeDisabledAsync();
        await AssertUsableAsync(page);
    }

    [Fact]
    public async Task A_silent_follower_counts_neither_as_fresh_nor_as_identical()
    {
        await Cluster.WaitForConvergenceAsync();
        var page = await OpenPageAsync(PhoneWidth);
        await ActivateAsync(page, "Compare replicas");
        await Expect(page.GetByText("All replicas were identical")).ToBeVisibleAsync();

        _links["follower2"].Break(LinkFault.HeldResponses);
        await Expect(GetNodeCard(page, "follower2")).ToContainTextAsync(LastAnswer);
        await ActivateAsync(page, "Compare replicas");
        await Expect(page.GetByText(new Regex("^5 replicas were .* Unknown for follower2"))).ToBeVisibleAsync();
        await ActivateAsync(page, "Write");

        await Expect(page.GetByText("of 5 local reads were stale, and 1 more")).ToBeVisibleAsync();
        await AssertUsableAsync(page);
    }

    [Fact]
    public async Task A_key_that_loads_slowly_says_so_in_place_of_the_previous_one()
    {
        await ExecuteAsync("MSET city Soroca river Nistru");
        var page = await OpenDataAsync(PhoneWidth);
        await ActivateAsync(page, "city");
        await Expect(page.Locator("pre")).ToHaveTextAsync("Soroca");

        // With one node answering, the page would read the key there.
        _links.Values.ToList().ForEach(link => link.Break(LinkFault.HeldResponses));
        await ActivateAsync(page, "river");

        await Expect(page.Locator(".loading")).ToHaveTextAsync("Loading river…");
        await Expect(page.Locator("pre")).ToHaveCountAsync(0);
        _links.Values.ToList().ForEach(link => link.Heal());
        await Expect(page.Locator("pre")).ToHaveTextAsync("Nistru");
        await AssertUsableAsync(page);
    }

    // The page must not learn the nodes' own addresses. An address of the same length keeps a response's framing.
    protected override Dictionary<string, string> CreateWebSettings()
    {
        foreach (var node in Cluster.Nodes)
        {
            _links[node.Id] = new TcpLink(node.Address, response => response.Replace("http://127.", "none://127."));
        }

        return new() { ["NODES"] = string.Join(',', _links.Select(link => $"{link.Key}={link.Value.Url}")) };
    }
}
