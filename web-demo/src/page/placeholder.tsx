import { Heart } from 'lucide-react';
import { Cover, isShort, Tags } from '../board/card-parts.js';
import { CARDS, DAYS, type SampleCard, TITLE } from '../data/sample.js';

/** A picture of a new board. The build renders it into the page, which shows it while it loads. */
export function Placeholder() {
  return (
    <div className="layout placeholder">
      <main className="board">
        <header className="heading">
          <h1>{TITLE}</h1>
          <p className="whereabouts" role="status">
            Opening the board…
          </p>
        </header>
        <div className="days" inert>
          {CARDS.map((cards, day) => (
            <section key={DAYS[day]} className={day === 0 ? 'day shown' : 'day'}>
              <h2>
                {DAYS[day]} <span>{cards.length}</span>
              </h2>
              {cards.map((card) => (
                <Card key={card.id} {...card} />
              ))}
            </section>
          ))}
        </div>
      </main>
      <div className="side" />
    </div>
  );
}

function Card({ title, cover = '', tags = [], likes = 0, note = '', items = {} }: SampleCard) {
  return (
    <article className="card">
      <Cover name={cover} />
      <h3 className="title">{title}</h3>
      {Object.entries(items).map(([text, done]) => (
        <label key={text} className="item">
          <input type="checkbox" defaultChecked={done} /> <span>{text}</span>
        </label>
      ))}
      {!isShort(note) && <p className="note">{note}</p>}
      <div className="meta">
        <Tags tags={new Set(tags)} />
        <span className="grow">{isShort(note) && note}</span>
        <span className={likes > 0 ? 'like liked' : 'like'}>
          <Heart /> {likes}
        </span>
      </div>
    </article>
  );
}
