using System.Text.RegularExpressions;
using KvStore.Tests.Web;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace KvStore.SystemTests.Browser;

/// <summary>Tests the Data view of the cluster page.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class DataPageTests : BrowserTest
{
    [Fact]
    public async Task A_binary_key_is_created_edited_and_deleted_with_the_keyboard_alone()
    {
        const string Read = "EVAL \"return redis.call(ARGV[1], 'k' .. string.char(255))\" 0";
        var page = await OpenDataAsync();

        await ActivateAsync(page, "New key");
        await Expect(GetTextbox(page, "Key")).ToBeFocusedAsync();
        await page.Keyboard.TypeAsync(@"k\xff");
        await TabToAsync(page, GetTextbox(page, "Value"));
        await page.Keyboard.TypeAsync("old");
        await TabToAsync(page, page.GetByRole(AriaRole.Checkbox));
        await page.Keyboard.PressAsync("Space");
        await SaveAsync();
        await Expect(page.Locator("pre")).ToHaveTextAsync("old");

        await ActivateAsync(page, "Edit value");
        await Expect(GetTextbox(page, "Value")).ToBeFocusedAsync();
        await page.Keyboard.PressAsync("Control+A");
        await page.Keyboard.TypeAsync("new");
        await SaveAsync();
        Assert.Equal("$3 new", await ExecuteAsync($"{Read} GET"));

        await ActivateAsync(page, "Set TTL");
        await Expect(GetTextbox(page, "TTL")).ToBeFocusedAsync();
        await page.Keyboard.TypeAsync("36000");
        await SaveAsync();
        await Expect(page.Locator(".keys")).ToContainTextAsync("9 h 59 min");

        await ActivateAsync(page, "Delete key");
        await Expect(page.GetByText("on all nodes?")).ToBeFocusedAsync();
        await ActivateAsync(page, "Delete");
        await Expect(page.GetByText("This key does not exist.")).ToBeVisibleAsync();
        Assert.Equal(":0", await ExecuteAsync("DBSIZE"));
        Assert.Empty(BrowserErrors);

        async Task SaveAsync()
        {
            await ActivateAsync(page, "Save");
            await Expect(page.Locator("#selected")).ToBeFocusedAsync();
        }
    }

    [Fact]
    public async Task Changes_appear_by_themselves_and_a_paused_follower_is_stale()
    {
        var page = await OpenDataAsync();
        await ExecuteAsync("HSET user name Ada");
        await GetButton(page, "user").ClickAsync();
        await Cluster.WaitForConvergenceAsync();
        await Cluster.PauseReplicationAsync("follower2");
        var follower = page.GetByRole(AriaRole.Row).Filter(new() { HasText = "follower2" });

        await GetButton(page, "Edit name").ClickAsync();
        await GetTextbox(page, "Value").FillAsync("Grace");
        await GetButton(page, "Save").ClickAsync();

        await Expect(page.Locator(".elements")).ToContainTextAsync("Grace");
        await Expect(follower).ToContainTextAsync("(stale)");
        await Expect(follower).ToContainTextAsync("name = Ada");
        await Cluster.ResumeReplicationAsync("follower2");
        await Expect(follower).ToContainTextAsync("name = Grace");
        await Cluster.StopNodeAsync("leader");
        await Eventually.IsTrueAsync("a flush on the next leader", async () =>
            Cluster.Nodes.FirstOrDefault(node => node.IsLeader) is { } next
            && await next.ExecuteAsync("FLUSHALL") == "+OK");
        await Expect(page.GetByText("No keys here yet.")).ToBeVisibleAsync();
        Assert.Empty(BrowserErrors);
    }

    [Fact]
    public async Task Text_that_looks_like_an_escape_is_saved_as_it_is_typed()
    {
        await ExecuteAsync("SET path old");
        var page = await OpenDataAsync();
        await GetButton(page, "path").ClickAsync();
        await GetButton(page, "Edit value").ClickAsync();

        await GetTextbox(page, "Value").FillAsync(@"bin\x64\Release");
        await GetButton(page, "Save").ClickAsync();

        await Expect(page.Locator("pre")).ToContainTextAsync("Release");
        Assert.Equal(":15", await ExecuteAsync("STRLEN path"));
        await GetButton(page, "Edit value").ClickAsync();
        await Expect(GetTextbox(page, "Value")).ToHaveValueAsync(@"bin\x64\Release");
    }

    [Fact]
    public async Task A_TTL_is_set_as_it_is_typed_or_refused()
    {
        await ExecuteAsync("SET city Soroca");
        var page = await OpenDataAsync(PhoneWidth);
        await ActivateAsync(page, "city");

        await SetTtlAsync("1e3");
        await Expect(page.Locator(".keys")).ToContainTextAsync(new Regex(@"1[56].min"));
        await SetTtlAsync("-1");

        await Expect(page.GetByRole(AriaRole.Alert)).ToContainTextAsync("such as 90.5");
        Assert.Matches(@"^:(9\d\d|1000)$", await ExecuteAsync("TTL city"));
        await AssertUsableAsync(page);

        async Task SetTtlAsync(string seconds)
        {
            await ActivateAsync(page, "Set TTL");
            await Expect(GetTextbox(page, "TTL")).ToBeFocusedAsync();
            await TypeAsync(page, GetTextbox(page, "TTL"), seconds);
            await page.Keyboard.PressAsync("Enter");
        }
    }

    [Fact]
    public async Task The_URL_holds_the_view_through_a_reload_the_history_and_the_login()
    {
        using var client = await Cluster.Leader.ConnectRedisAsync();
        await client.ExecutePipelineAsync("SELECT 1", "MSET a&b#1 first a&b#2 second other third");
        var page = await OpenDataAsync(PhoneWidth);
        await Expect(page.GetByText("No keys here yet.")).ToBeVisibleAsync();
        await TabToAsync(page, page.GetByLabel("Database"));
        await page.Keyboard.PressAsync("ArrowDown");
        await Expect(GetButton(page, "other")).ToBeVisibleAsync();
        await TypeAsync(page, page.GetByLabel("Prefix"), "a&b");
        await Expect(page.Locator(".keys tbody tr")).ToHaveCountAsync(2);
        await ActivateAsync(page, "a&b#1");
        await AssertShowsAsync("first");
        await ActivateAsync(page, "a&b#2");
        await AssertShowsAsync("second");

        await page.GoBackAsync();
        await AssertShowsAsync("first");
        await page.GoForwardAsync();
        await AssertShowsAsync("second");
        await page.ReloadAsync();
        await AssertShowsAsync("second");
        await AssertUsableAsync(page);

        await page.Context.ClearCookiesAsync();
        await page.ReloadAsync();
        await page.GetByLabel("Token").FillAsync(TestWebApp.Token);
        await page.Keyboard.PressAsync("Enter");
        await AssertShowsAsync("second");

        async Task AssertShowsAsync(string value)
        {
            await Expect(page.Locator("pre")).ToHaveTextAsync(value);
            await Expect(page.GetByLabel("Database")).ToHaveValueAsync("1");
            await Expect(page.GetByLabel("Prefix")).ToHaveValueAsync("a&b");
        }
    }

    [Fact]
    public async Task A_value_is_shown_as_it_is_also_after_it_has_shrunk()
    {
        const string Text = "👩\u200D💻 bin\\x64";
        await ExecuteAsync("SETRANGE text 20000 end");
        var page = await OpenDataAsync(PhoneWidth);
        await ActivateAsync(page, "text");
        await ActivateAsync(page, "Next");
        await Expect(page.Locator("pre")).ToContainTextAsync("end");

        (await Cluster.Client.PutKeyAsync("text", Text)).AssertOk();

        await Expect(page.Locator("pre")).ToHaveTextAsync(Text);
        await AssertUsableAsync(page);
    }

    [Fact]
    public async Task A_query_on_an_index_finds_a_document_which_is_shown_formatted()
    {
        await ExecuteAsync("FT.CREATE books ON JSON SCHEMA $[0] AS year NUMERIC");
        await ExecuteAsync("JSON.MSET old $ [1875,[]] new $ [2001]");
        var page = await OpenDataAsync(PhoneWidth);
        await TabToAsync(page, page.GetByLabel("Search index"));
        await page.Keyboard.PressAsync("ArrowDown");
        await Expect(page.GetByText("2 documents match.")).ToBeVisibleAsync();
        await Expect(page.Locator(".index")).ToHaveTextAsync("ON JSON SCHEMA $[0] AS year NUMERIC");

        await SearchAsync("@year:[1");
        await Expect(page.GetByRole(AriaRole.Alert)).ToContainTextAsync("Syntax error at offset 8");
        await SearchAsync("@year < 1900");
        await Expect(page.GetByText("1 document matches.")).ToBeVisibleAsync();
        await ActivateAsync(page, "old");
        await Expect(page.Locator("#selected")).ToHaveTextAsync("old");
        await page.ReloadAsync();

        Assert.Equal("[\n  1875,\n  []\n]", await page.Locator("pre").TextContentAsync());
        await Expect(page.GetByLabel("Query")).ToHaveValueAsync("@year < 1900");
        await AssertUsableAsync(page);

        async Task SearchAsync(string query)
        {
            await TypeAsync(page, page.GetByLabel("Query"), query);
            await page.Keyboard.PressAsync("Enter");
        }
    }

    [Fact]
    public async Task An_edit_cannot_be_canceled_and_its_failure_outlives_its_form()
    {
        await ExecuteAsync("MSET city Soroca river Nistru lake Beleu");
        var page = await OpenDataAsync();
        await GetButton(page, "city").ClickAsync();
        await GetButton(page, "Delete key").ClickAsync();
        foreach (var follower in Cluster.Nodes.Where(node => !node.IsLeader))
        {
            await Cluster.PauseReplicationAsync(follower.Id);
        }

        await GetButton(page, "Delete").ClickAsync();
        await Expect(GetButton(page, "Cancel")).ToBeDisabledAsync();
        await GetButton(page, "river").ClickAsync();

        var failure = page.GetByText("The edit of city in database 0 was not confirmed.");
        await Expect(failure).ToBeVisibleAsync();
        await GetButton(page, "lake").ClickAsync();
        await Expect(page.Locator("#selected")).ToHaveTextAsync("lake");
        await Expect(failure).ToBeVisibleAsync();
        await GetButton(page, "Dismiss").ClickAsync();
        await Expect(failure).ToHaveCountAsync(0);
    }

    [Fact]
    public async Task A_later_page_whose_keys_are_deleted_says_that_there_are_no_more()
    {
        await ExecuteAsync($"MSET{string.Concat(Enumerable.Range(0, 51).Select(n => $" k{n:D2} v"))}");
        var page = await OpenDataAsync();
        await GetButton(page, "Next").ClickAsync();
        await Expect(GetButton(page, "k50")).ToBeVisibleAsync();

        await ExecuteAsync("DEL k50");

        await Expect(page.GetByText("No more keys.")).ToBeVisibleAsync();
    }

    [Fact]
    public async Task An_element_of_a_list_is_deleted_only_if_it_has_not_moved()
    {
        await ExecuteAsync("RPUSH jobs a b");
        var page = await OpenDataAsync();
        await GetButton(page, "jobs").ClickAsync();
        await GetButton(page, "Delete 1").ClickAsync();
        await Expect(GetButton(page, "Delete")).ToBeVisibleAsync();
        await ExecuteAsync("LPUSH jobs first");

        await GetButton(page, "Delete").ClickAsync();
        await Expect(page.GetByText("Another client has changed the key")).ToBeVisibleAsync();
        await GetButton(page, "Delete 2").ClickAsync();
        await Expect(page.GetByText("Delete element 2")).ToBeVisibleAsync();
        await GetButton(page, "Delete").ClickAsync();

        await Expect(GetButton(page, "Delete 2")).ToHaveCountAsync(0);
        Assert.Equal("*2 $5 first $1 a", await ExecuteAsync("LRANGE jobs 0 -1"));
    }

    [Fact]
    public async Task A_key_links_to_the_trace_of_another_clients_write()
    {
        const string TraceId = "4bf92f3577b34da6a3ce929d0e0e4736";
        using var client = await Cluster.Leader.ConnectRedisAsync();
        await client.ExecutePipelineAsync($"TRACEPARENT 00-{TraceId}-00f067aa0ba902b7-01", "SET city Soroca");
        var page = await OpenDataAsync();

        await GetButton(page, "city").ClickAsync();

        await Expect(page.GetByText("View the trace"))
            .ToHaveAttributeAsync("href", $"http://aspire.example/traces/detail/{TraceId}");
    }

    [Fact]
    public async Task A_million_keys_and_a_large_value_are_paged()
    {
        using var client = await Cluster.Leader.ConnectRedisAsync();
        await client.ExecutePipelineAsync("SELECT 2", "SETRANGE large 60000000 x", "SETRANGE large 16384 marker");
        foreach (var numbers in Enumerable.Range(0, 1_000_000).Chunk(5_000))
        {
            client.RenewDeadline();
            Assert.Equal("+OK", await client.ExecuteAsync($"MSET{string.Concat(numbers.Select(n => $" k{n:D6} v"))}"));
        }

        var page = await OpenDataAsync();
        await page.GetByLabel("Database").SelectOptionAsync(new SelectOptionValue { Label = "2 (1,000,001 keys)" });
        await page.GetByLabel("Prefix").PressSequentiallyAsync("k9999");
        await Expect(GetButton(page, "k999949")).ToBeVisibleAsync();
        await GetButton(page, "Next").ClickAsync();
        await Expect(GetButton(page, "k999999")).ToBeVisibleAsync();
        await Expect(GetButton(page, "Next")).ToBeDisabledAsync();
        await GetButton(page, "Previous").ClickAsync();
        await Expect(GetButton(page, "k999900")).ToBeVisibleAsync();

        await page.GetByLabel("Prefix").FillAsync("l");
        await GetButton(page, "large").ClickAsync();
        await Expect(page.Locator(".value-panel")).ToContainTextAsync("60,000,001 bytes");
        await GetButton(page, "Next").ClickAsync();
        await Expect(page.GetByText("Page 2")).ToBeVisibleAsync();
        await Expect(page.Locator("pre")).ToContainTextAsync("marker");
        Assert.Empty(BrowserErrors);
    }

    [Theory]
    [InlineData(1280, ColorScheme.Light)]
    [InlineData(360, ColorScheme.Dark)]
    public async Task Every_type_is_accessible_and_fits_the_screen(int width, ColorScheme colorScheme)
    {
        var text = new string('w', 500);
        string[] writes = ["SET t", "HSET h f", "RPUSH l", "SADD s", "ZADD z 1", "XADD x * f"];
        await ExecuteAsync($"SET {text} v EX 5000");
        var page = await OpenDataAsync(width, colorScheme);
        foreach (var write in writes)
        {
            var key = write.Split(' ')[1];
            await ExecuteAsync($"{write} {text}");
            await GetButton(page, key).ClickAsync();
            await Expect(page.Locator("#selected")).ToHaveTextAsync(key);
            await Expect(page.Locator(".value-panel")).ToContainTextAsync(text[..100]);
            await page.Locator(".value-panel button").First.ClickAsync();
            await Expect(GetButton(page, "Save")).ToBeVisibleAsync();

            await AssertUsableAsync(page);
        }
    }
}
